package atrest_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/atrest/atresttest"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
)

const marker = "MARKER-in-clear."

func text(n int) []byte { return bytes.Repeat([]byte(marker), n/len(marker)+1)[:n] }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, fs vfs.FS, name string) []byte {
	t.Helper()
	f, err := fs.Open(name)
	must(t, err)
	defer f.Close()
	b, err := io.ReadAll(f)
	must(t, err)
	return b
}

// create returns the open handle of a new, durable file.
func create(t *testing.T, fs vfs.FS, name string, content []byte) vfs.File {
	t.Helper()
	f, err := fs.Create(name, "")
	must(t, err)
	_, err = f.Write(content)
	dir, dirErr := fs.OpenDir(filepath.Dir(name))
	must(t, errors.Join(err, dirErr))
	must(t, errors.Join(f.Sync(), dir.Sync(), dir.Close()))
	return f
}

func noStep(int64) error { return nil }

func TestCallersSeePlainBytesAndTheDiskDoesNot(t *testing.T) {
	fs := atrest.New(vfs.Default, atrest.NewKey())
	name := filepath.Join(t.TempDir(), "f")
	for _, size := range []int{0, 1, 63, 64, 65, 256<<10 - 64, 256 << 10, 600_001} {
		want := text(size)
		f := create(t, fs, name, want)
		for _, at := range []int{0, 1, 15, 16, 17, size / 2} {
			got := make([]byte, 100)
			if n, _ := f.ReadAt(got, int64(at)); !bytes.Equal(got[:n], want[min(at, size):min(at+100, size)]) {
				t.Errorf("%d bytes, at %d: %q", size, at, got[:n])
			}
		}
		must(t, f.Close())
		info, err := fs.Stat(name)
		must(t, err)
		raw := read(t, vfs.Default, name)
		if info.Size() != int64(size) || !bytes.Equal(read(t, fs, name), want) || !bytes.Equal(want, text(size)) {
			t.Errorf("%d bytes: the size is %d, or the content or the caller's buffer differs", size, info.Size())
		}
		if bytes.Contains(raw, []byte(marker[:6])) || (size == 0 && len(raw) != 0) {
			t.Errorf("%d bytes: the disk has %.80q", size, raw)
		}
	}
	if _, err := atrest.New(vfs.Default, atrest.NewKey()).Open(name); err == nil || !strings.Contains(err.Error(), fs.Current().String()) {
		t.Errorf("with another key: %v", err)
	}
}

func TestAWriteThatCouldReuseAKeystreamIsRefused(t *testing.T) {
	key := atrest.NewKey()
	for name, prepare := range map[string]func(disk vfs.FS, fs *atrest.FS) (*atrest.FS, string, int64){
		"an overwrite":       func(_ vfs.FS, fs *atrest.FS) (*atrest.FS, string, int64) { return fs, "/f", 99 },
		"a hole":             func(_ vfs.FS, fs *atrest.FS) (*atrest.FS, string, int64) { return fs, "/f", 101 },
		"in another process": func(disk vfs.FS, _ *atrest.FS) (*atrest.FS, string, int64) { return atrest.New(disk, key), "/f", 100 },
		"to a hard link": func(_ vfs.FS, fs *atrest.FS) (*atrest.FS, string, int64) {
			must(t, fs.Link("/f", "/g"))
			return fs, "/g", 100
		},
		"to a copy": func(disk vfs.FS, fs *atrest.FS) (*atrest.FS, string, int64) {
			must(t, vfs.Copy(disk, "/f", "/g"))
			return fs, "/g", 100
		},
		"to a truncated file": func(disk vfs.FS, fs *atrest.FS) (*atrest.FS, string, int64) {
			must(t, create(t, disk, "/f", read(t, disk, "/f")[:atrest.HeaderBytes+50]).Close())
			return fs, "/f", 50
		},
		"under an old key": func(_ vfs.FS, fs *atrest.FS) (*atrest.FS, string, int64) {
			fs.Use(atrest.NewKey())
			return fs, "/f", 100
		},
		"to a plain file": func(disk vfs.FS, fs *atrest.FS) (*atrest.FS, string, int64) {
			must(t, create(t, disk, "/g", text(100)).Close())
			return fs, "/g", 100
		},
	} {
		t.Run(name, func(t *testing.T) {
			write := func(fs vfs.FS, name string, b []byte, at int64, options ...vfs.OpenOption) error {
				f, err := fs.OpenReadWrite(name, "", options...)
				must(t, err)
				_, err = f.WriteAt(b, at)
				return errors.Join(err, f.Close())
			}
			disk := vfs.NewMem()
			watched := atresttest.NewLedger(t.Errorf).Wrap(disk)
			fs := atrest.New(watched, key)
			must(t, write(fs, "/f", text(48), 0, atrest.NoRewrite))
			must(t, write(fs, "/f", text(52), 48, atrest.NoRewrite)) // its own file can be continued
			fs, name, at := prepare(disk, fs)
			before := read(t, fs, name)
			if err := write(fs, name, []byte("other"), at, atrest.NoRewrite); !errors.Is(err, atrest.ErrOverwrite) {
				t.Fatalf("got %v", err)
			}
			want := before
			if err := write(fs, name, []byte("other"), at); at == int64(len(before)) {
				must(t, err)
				want = append(want, "other"...)
			} else if !errors.Is(err, atrest.ErrOverwrite) {
				t.Errorf("got %v", err)
			}
			if got := read(t, fs, name); !bytes.Equal(got, want) || bytes.Contains(read(t, disk, name), []byte(marker)) {
				t.Errorf("the file has %q, or is plain", got)
			}
		})
	}
}

func TestOnlyTheSameBytesCanFollowAFailedWrite(t *testing.T) {
	disk := pagecache.New(1)
	fs := atrest.New(atresttest.NewLedger(t.Errorf).Wrap(disk), atrest.NewKey())
	f := create(t, fs, "/f", nil)
	for range 2 { // with the header, and without
		disk.FailWith(func(errorfs.Op) error { return syscall.ENOSPC })
		if n, err := f.Write(text(1600)); n != 0 || !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("%d, %v", n, err)
		}
		disk.FailWith(func(errorfs.Op) error { return nil })
		if _, err := f.Write(make([]byte, 1600)); !errors.Is(err, atrest.ErrOverwrite) {
			t.Fatalf("other bytes: %v", err)
		}
		_, err := f.Write(text(1600))
		must(t, err)
	}
	if !bytes.Equal(read(t, fs, "/f"), text(3200)) {
		t.Error("the content differs")
	}
}

func TestTheLedgerFindsAReusedKeystream(t *testing.T) {
	reports, disk := 0, vfs.NewMem()
	watched := atresttest.NewLedger(func(string, ...any) { reports++ }).Wrap(disk)
	must(t, create(t, atrest.New(watched, atrest.NewKey()), "/f", text(100)).Close())
	f, err := watched.OpenReadWrite("/f", "")
	must(t, err)
	if _, err := f.WriteAt(text(20), 100); err != nil || reports != 1 {
		t.Errorf("%d reports, %v", reports, err)
	}
}

func TestARewriteYieldsToConcurrentChangesOfTheFile(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(fs *atrest.FS, f vfs.File) error
		busy      bool
		want      string // the content of /f, or "" if it is gone
	}{
		"appended": {func(_ *atrest.FS, f vfs.File) error {
			_, err := f.Write([]byte("+"))
			return err
		}, false, "old+"},
		"overwritten": {func(_ *atrest.FS, f vfs.File) error {
			_, err := f.WriteAt([]byte("O"), 0)
			return err
		}, true, "Old"},
		"removed":     {func(fs *atrest.FS, _ vfs.File) error { return fs.Remove("/d/f") }, true, ""},
		"renamed":     {func(fs *atrest.FS, _ vfs.File) error { return fs.Rename("/d/f", "/d/g") }, true, ""},
		"moved":       {func(fs *atrest.FS, _ vfs.File) error { return fs.Rename("/d", "/e") }, true, ""},
		"all removed": {func(fs *atrest.FS, _ vfs.File) error { return fs.RemoveAll("/d") }, true, ""},
		"replaced":    {func(fs *atrest.FS, _ vfs.File) error { return create(t, fs, "/d/f", []byte("new")).Close() }, true, "new"},
	} {
		t.Run(name, func(t *testing.T) {
			fs := atrest.New(vfs.NewMem(), atrest.Key{})
			must(t, fs.MkdirAll("/d", 0o700))
			f := create(t, fs, "/d/f", []byte("old"))
			fs.Use(atrest.NewKey())
			err := fs.Rewrite("/d/f", func(int64) error { return c.meanwhile(fs, f) })
			if c.busy != errors.Is(err, atrest.ErrBusy) || (!c.busy && err != nil) {
				t.Fatalf("got %v", err)
			}
			if _, err := fs.Stat("/d/f"); (c.want == "" && !errors.Is(err, os.ErrNotExist)) ||
				(c.want != "" && string(read(t, fs, "/d/f")) != c.want) {
				t.Errorf("the file is not %q: %v", c.want, err)
			}
		})
	}
}

func TestWritersAndReadersContinueThroughRewrites(t *testing.T) {
	fs := atrest.New(atresttest.NewLedger(t.Errorf).Wrap(vfs.Default), atrest.Key{})
	name := filepath.Join(t.TempDir(), "f")
	w := create(t, fs, name, text(16))
	r, err := fs.Open(name)
	must(t, err)
	var stop atomic.Bool
	wrote := make(chan int64)
	go func() {
		size, got := int64(16), make([]byte, 32)
		for ; !stop.Load() && size < 1<<18; size += 16 {
			_, err := w.Write(text(16))
			if _, readErr := r.ReadAt(got, size-16); err != nil || readErr != nil || !bytes.Equal(got, text(32)) {
				t.Errorf("at %d: %q, %v, %v", size, got, err, readErr)
			}
		}
		wrote <- size
	}()
	for _, k := range []atrest.Key{atrest.NewKey(), atrest.NewKey(), {}, atrest.NewKey()} {
		fs.Use(k)
		err := fs.Rewrite(name, noStep)
		if id, _ := atrest.Inspect(vfs.Default, name); err != nil || id != k.ID {
			t.Errorf("the file has key %s, not %s: %v", id, k.ID, err)
		}
	}
	stop.Store(true)
	size := <-wrote
	must(t, errors.Join(w.Close(), r.Close()))
	if !bytes.Equal(read(t, fs, name), text(int(size))) {
		t.Error("the content differs")
	}
}

// While a file is re-encrypted, each file system call in turn fails or is hit by a power cut.
// Whatever was synced afterwards must survive.
func TestNoFaultOfARewriteLosesSyncedBytes(t *testing.T) {
	old, key := atrest.NewKey(), atrest.NewKey()
	for nth, reached := int64(1), true; reached; nth++ {
		disk := pagecache.New(uint64(nth))
		disk.Keep = 50 * int(nth%3)
		fs := atrest.New(atresttest.NewLedger(t.Errorf).Wrap(disk), old)
		f := create(t, fs, "/f", text(8000))
		fs.Use(key)
		var calls atomic.Int64
		disk.FailWith(func(errorfs.Op) error {
			if calls.Add(1) == nth {
				return syscall.EIO
			}
			return nil
		})
		_ = fs.Rewrite("/f", noStep)
		reached = calls.Swap(nth) >= nth
		want := 8000
		if _, err := f.Write(text(800)); err == nil && f.Sync() == nil {
			want += 800
		}
		if got := read(t, atrest.New(disk.Cut(), key, old), "/f"); !bytes.HasPrefix(got, text(want)) {
			t.Errorf("call %d fails: %d bytes are left, and not the %d that were synced", nth, len(got), want)
		}
	}
}

func TestARecycledFileGetsANewKeystreamAndIsRewrittenOnceSealed(t *testing.T) {
	ledger, disk := atresttest.NewLedger(t.Errorf), vfs.NewMem()
	fs := atrest.New(ledger.Wrap(disk), atrest.NewKey())
	f := create(t, fs, "/f", nil).(*atrest.File)
	must(t, f.Reserve(4096, func(raw vfs.File, size int64) error {
		_, err := raw.WriteAt([]byte{0}, size-1)
		return err
	}))
	first := fs.Current()
	fs.Use(atrest.NewKey())
	for _, content := range []string{"the first use", "the second"} {
		f.Recycle()
		must(t, f.WritePieces([][]byte{[]byte(content[:4]), []byte(content[4:])}, 0))
		id, _ := atrest.Inspect(disk, "/f")
		if got := read(t, fs, "/f"); len(got) != 4096 || !bytes.HasPrefix(got, []byte(content)) || id != first {
			t.Errorf("%d bytes under key %s: %.20q", len(got), id, got)
		}
	}
	if err := fs.Rewrite("/f", noStep); !errors.Is(err, atrest.ErrBusy) {
		t.Errorf("before Seal: %v", err)
	}
	f.Seal()
	must(t, fs.Rewrite("/f", noStep))
	if f.Stale() || !bytes.HasPrefix(read(t, fs, "/f"), []byte("the second")) {
		t.Error("the file was not rewritten")
	}
}

// Random operations on a few names behave as on a plain file system, through crashes and rotations.
func TestRandomOperationsMatchAModel(t *testing.T) {
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 0))
		disk := vfs.NewMem()
		ledger := atresttest.NewLedger(t.Errorf)
		keys, model := []atrest.Key{atrest.NewKey()}, map[string][]byte{}
		fs := atrest.New(ledger.Wrap(disk), keys[0])
		for range 150 {
			name, other := fmt.Sprint("/", rng.IntN(3)), fmt.Sprint("/", rng.IntN(3))
			data := fmt.Append(nil, rng.Uint64(), strings.Repeat(marker, rng.IntN(9)))
			_, exists := model[name]
			switch op := rng.IntN(9); {
			case op < 3:
				f, err := fs.OpenReadWrite(name, "")
				must(t, err)
				_, err = f.WriteAt(data, int64(len(model[name])))
				must(t, errors.Join(err, f.Close()))
				model[name] = append(bytes.Clone(model[name]), data...)
			case op == 3:
				keys = append(keys, []atrest.Key{{}, atrest.NewKey(), atrest.NewKey()}[rng.IntN(3)])
				fs.Use(keys[len(keys)-1])
			case !exists:
			case op == 4: // a crash takes the last byte
				raw := read(t, disk, name)
				if len(model[name]) > 0 {
					must(t, create(t, disk, name, raw[:len(raw)-1]).Close())
					model[name] = model[name][:len(model[name])-1]
				}
				fs = atrest.New(ledger.Wrap(disk), keys[len(keys)-1], keys...)
			case op == 5:
				must(t, fs.Rewrite(name, noStep))
			case name == other:
			case op == 6:
				must(t, fs.Rename(name, other))
				model[other] = model[name]
				delete(model, name)
			case op == 7: // a copy behind the file system's back
				must(t, vfs.Copy(disk, name, other))
				model[other] = model[name]
			}
			for name, want := range model {
				if got := read(t, fs, name); !bytes.Equal(got, want) {
					t.Fatalf("seed %d: %s has %q, want %q", seed, name, got, want)
				}
			}
		}
	}
}

func TestAFlippedBitInTheHeaderIsCorrectedAndReported(t *testing.T) {
	disk, key := vfs.NewMem(), atrest.NewKey()
	must(t, create(t, atrest.New(disk, key), "/intact", text(100)).Close())
	for bit := range 8 * atrest.HeaderBytes {
		stored := read(t, disk, "/intact")
		stored[bit/8] ^= 1 << (bit % 8)
		must(t, create(t, disk, "/f", stored).Close())
		fs := atrest.New(disk, key)
		f, err := fs.Open("/f")
		must(t, err)
		if err := atrest.CheckHeader(fs, "/f"); !errors.Is(err, atrest.ErrHeader) || !bytes.Equal(read(t, fs, "/f"), text(100)) {
			t.Fatalf("bit %d: the content is wrong, or the check returns %v", bit, err)
		}
		must(t, errors.Join(atrest.RestoreHeader(fs, "/f", noStep), atrest.CheckHeader(fs, "/f"), f.Close()))
	}
}
