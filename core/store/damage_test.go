package store

import (
	"bytes"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// corrupt corrupts one byte of text wherever the store's tables contain it, and returns the changed
// files.
func corrupt(t *testing.T, fs vfs.FS, dir string, text []byte) (files []string) {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if !strings.HasSuffix(name, ".sst") {
			continue
		}
		path := fs.PathJoin(dir, name)
		in, err := fs.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(in)
		if err != nil {
			t.Fatal(err)
		}
		in.Close()
		at := bytes.Index(data, text)
		if at < 0 {
			continue
		}
		out, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := out.WriteAt([]byte{data[at] ^ 1}, int64(at)); err != nil {
			t.Fatal(err)
		}
		out.Close()
		files = append(files, name)
	}
	return files
}

// lines are what a logger has written.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *lines) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.b.String(), text)
}

// One of two evacuated contents is corrupt. The other stays readable, checkpoints continue,
// compactions that hit the damage are not fatal, and the file is logged once.
func TestADamagedBlockIsAnErrorForItsReaderAlone(t *testing.T) {
	log := new(lines)
	r := &rig{t: t, fs: vfs.NewMem(), log: newToyLog(), rng: newRNG(1)}
	o := Options{Logger: slog.New(slog.NewTextHandler(log, nil)), MemTableBytes: 256 << 10}
	r.open(o)
	// The contents are large enough not to share a block.
	bad, good := r.content(64<<10), r.content(64<<10)
	r.apply(put(bad, 1001))
	at := r.apply(put(good, 1002))
	r.evacuate(at + 1)
	r.g.Round()
	r.checkpoint()
	r.close()
	files := corrupt(t, r.fs, "store", bad[1000:1040])
	if len(files) == 0 {
		t.Fatal("the content is in no table")
	}
	r.open(o)
	read := func(key uint16) ([]byte, error) {
		i := r.toy().items[key]
		return r.g.Content(i.loc, i.size)
	}
	for range 2 {
		if _, err := read(1001); err == nil || !strings.Contains(err.Error(), files[0]) || !strings.Contains(err.Error(), damaged) {
			t.Errorf("the damaged content: %v", err)
		}
	}
	for range 8 { // more tables than level 0 may have
		r.random(50, 300)
		r.checkpoint()
	}
	if b, err := read(1002); err != nil || !bytes.Equal(b, good) {
		t.Errorf("the other content: %d bytes, %v", len(b), err)
	}
	if n := log.count("level=ERROR"); n != 1 || log.count(files[0]) == 0 {
		t.Errorf("%d errors were logged, want one that names %s:\n%s", n, files[0], log.b.String())
	}
	r.reopen()
	if b, err := read(1002); err != nil || !bytes.Equal(b, good) {
		t.Errorf("the other content after another start: %d bytes, %v", len(b), err)
	}
	r.close()
}

// Inspecting a stopped node's damaged store returns an error, so that the caller can try another
// image.
func TestAStoreWithADamagedRowIsNotStudied(t *testing.T) {
	b, _ := newSourceBroker(t)
	b.checkpoint()
	b.close()
	flip(t, b.fs)
	_, _, err := Study(b.fs, b.dir, brokerGroup)
	if _, at := Checkpointed(b.fs, b.dir, []uint64{brokerGroup}); err == nil && at == nil {
		t.Error("a damaged store was read as if it were whole")
	}
	if err != nil && !strings.Contains(err.Error(), damaged) {
		t.Errorf("the error names no remedy: %v", err)
	}
	if names, err := b.fs.List(b.dir); err != nil || !slices.Contains(names, "LOCK") {
		t.Errorf("the store is changed: %v, %v", names, err)
	}
}
