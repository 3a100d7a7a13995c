package durable

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// afterPowerCut returns the disk after a power cut that loses all unsynced data.
func afterPowerCut(mem *vfs.MemFS) *vfs.MemFS { return mem.CrashClone(vfs.CrashCloneCfg{}) }

// crash returns the disk after a power cut that loses about half of the unsynced data.
func crash(mem *vfs.MemFS, seed uint64) *vfs.MemFS {
	return mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(seed, 0))})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// holds checks a file's content. If want is "", the file may be missing.
func holds(t *testing.T, fs vfs.FS, name, want string) {
	t.Helper()
	got, err := Read(fs, name, 100)
	if err != nil && (want != "" || !errors.Is(err, os.ErrNotExist)) {
		t.Errorf("%s: %v, want %q", name, err, want)
	}
	if string(got) != want {
		t.Errorf("%s holds %q, want %q", name, got, want)
	}
}

func isThere(t *testing.T, fs vfs.FS, dir string) {
	t.Helper()
	if _, err := fs.Stat(dir); err != nil {
		t.Errorf("after the power cut: %v", err)
	}
}

func TestADirectorySurvivesAPowerCut(t *testing.T) {
	mem := vfs.NewCrashableMem()
	must(t, MakeDir(mem, "/a/b/c", 0o700))
	isThere(t, afterPowerCut(mem), "/a/b/c")
	must(t, MakeDir(mem, "/a/b/c/d", 0o700))
	isThere(t, afterPowerCut(mem), "/a/b/c/d")
}

func TestAFileOutlastsAPowerCut(t *testing.T) {
	mem := vfs.NewCrashableMem()
	for _, text := range []string{"one", "two"} {
		must(t, Replace(mem, "/f", []byte(text)))
		holds(t, afterPowerCut(mem), "/f", text)
	}
	must(t, Rename(mem, "/f", "/g"))
	holds(t, afterPowerCut(mem), "/f", "")
	holds(t, afterPowerCut(mem), "/g", "two")
	must(t, Remove(mem, "/g"))
	holds(t, afterPowerCut(mem), "/g", "")
	if err := Remove(mem, "/g"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a file that is not there: %v", err)
	}
}

// dying returns a file system that fails every operation after the given number, as if the process
// had been killed.
func dying(mem *vfs.MemFS, after int64) vfs.FS {
	var done atomic.Int64
	return errorfs.Wrap(mem, errorfs.InjectorFunc(func(errorfs.Op) error {
		if done.Add(1) > after {
			return errorfs.ErrInjected
		}
		return nil
	}))
}

func TestADirectoryFromAnInterruptedCallSurvivesAPowerCut(t *testing.T) {
	for after := int64(0); ; after++ {
		mem := vfs.NewCrashableMem()
		err := MakeDir(dying(mem, after), "/a/b/c", 0o700)
		must(t, MakeDir(mem, "/a/b/c", 0o700))
		isThere(t, afterPowerCut(mem), "/a/b/c")
		if err == nil {
			return
		}
	}
}

func TestAFileIsIntactAfterAPowerCutAtAnyPoint(t *testing.T) {
	for after := int64(0); ; after++ {
		mem := vfs.NewCrashableMem()
		must(t, Replace(mem, "/f", []byte("former")))
		err := Replace(dying(mem, after), "/f", []byte("new"))
		for seed := range uint64(20) {
			holdsOneOf(t, crash(mem, seed), "/f", "former", "new")
		}
		holdsOneOf(t, mem, "/f", "former", "new")
		must(t, Replace(mem, "/f", []byte("newest")))
		holds(t, afterPowerCut(mem), "/f", "newest")
		if err == nil {
			return
		}
	}
}

func TestAnInterruptedWriteOfAFileWithACopyIsNoDamage(t *testing.T) {
	for _, former := range []string{"", "level 4"} { // no file, and a difference of one bit
		var err error
		for after := int64(0); after == 0 || err != nil; after++ {
			mem := vfs.NewCrashableMem()
			if former != "" {
				must(t, ReplaceWithCopy(mem, "/f", []byte(former)))
			}
			err = ReplaceWithCopy(dying(mem, after), "/f", []byte("level 5"))
			for seed := range uint64(20) {
				if repaired, err := Restore(crash(mem, seed), "/f", 100, true); repaired || err != nil {
					t.Fatalf("after %d operations on %q, Restore returns %v, %v", after, former, repaired, err)
				}
			}
		}
	}
}

func TestAFileThatWasReadSurvivesAPowerCut(t *testing.T) {
	for after := int64(0); ; after++ {
		mem := vfs.NewCrashableMem()
		must(t, Replace(mem, "/f", []byte("former")))
		err := Replace(dying(mem, after), "/f", []byte("new"))
		read, readErr := Read(mem, "/f", 100)
		must(t, readErr)
		holds(t, afterPowerCut(mem), "/f", string(read))
		if err == nil {
			return
		}
	}
}

func holdsOneOf(t *testing.T, fs vfs.FS, name string, want ...string) {
	t.Helper()
	got, err := Read(fs, name, 100)
	for _, w := range want {
		if err == nil && string(got) == w {
			return
		}
	}
	t.Errorf("%s holds %q (%v), want one of %q", name, got, err, want)
}

func TestAnUnreadableParentDirectoryIsNoError(t *testing.T) {
	mem := vfs.NewCrashableMem()
	must(t, mem.MkdirAll("/data", 0o700))
	for _, c := range []struct {
		err  error
		want bool
	}{{os.ErrPermission, true}, {errors.New("the disk is ill"), false}} {
		fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpOpenDir && op.Path == "/" {
				return c.err
			}
			return nil
		}))
		if err := MakeDir(fs, "/data", 0o700); (err == nil) != c.want {
			t.Errorf("with %v above: %v", c.err, err)
		}
		if err := MakeDir(fs, "/fresh", 0o700); err == nil {
			t.Errorf("with %v above a folder was made that may not last", c.err)
		}
		must(t, mem.RemoveAll("/fresh"))
	}
}

func TestAFileThatIsTooLongIsNotRead(t *testing.T) {
	mem := vfs.NewCrashableMem()
	must(t, Replace(mem, "/f", []byte("12345")))
	if b, err := Read(mem, "/f", 5); string(b) != "12345" || err != nil {
		t.Errorf("%q, %v", b, err)
	}
	if _, err := Read(mem, "/f", 4); err == nil || !strings.Contains(err.Error(), "more than 4 bytes") {
		t.Errorf("a file of 5 bytes was read as one of 4: %v", err)
	}
}

func TestAFullDiskIsDistinguishedFromALostWrite(t *testing.T) {
	wrapped := func(err error) error {
		return fmt.Errorf("write /f: %w", &os.PathError{Op: "write", Path: "/f", Err: err})
	}
	for _, c := range []struct {
		err         error
		full, files bool
	}{
		{nil, false, false},
		{wrapped(syscall.ENOSPC), true, false},
		{wrapped(syscall.EDQUOT), true, false},
		{wrapped(syscall.EIO), false, false},
		{wrapped(syscall.EMFILE), false, true},
		{wrapped(syscall.ENFILE), false, true},
		{OfSync(wrapped(syscall.ENOSPC)), false, false},
		{wrapped(OfSync(syscall.EDQUOT)), false, false},
		{errors.Join(wrapped(syscall.ENOSPC), errors.New("close")), true, false},
	} {
		if got := IsFull(c.err); got != c.full {
			t.Errorf("%v: full is %v", c.err, got)
		}
		if got := OutOfFiles(c.err); (got != nil) != c.files || (got != nil && !errors.Is(got, c.err)) {
			t.Errorf("%v: out of files is %v", c.err, got)
		}
	}
	if OfSync(nil) != nil {
		t.Error("a sync that succeeded is an error")
	}
}

func TestAFailedSyncDoesNotCountAsAFullDisk(t *testing.T) {
	mem := vfs.NewMem()
	fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSync {
			return syscall.ENOSPC
		}
		return nil
	}))
	for what, err := range map[string]error{"a file": Replace(fs, "/f", []byte("text")), "a folder": SyncDir(fs, "/")} {
		if !errors.Is(err, syscall.ENOSPC) || IsFull(err) {
			t.Errorf("the sync of %s: %v, full is %v", what, err, IsFull(err))
		}
	}
}
