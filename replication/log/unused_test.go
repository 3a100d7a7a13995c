package log

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/atrest"
)

func TestFreeingTheUnusedSpaceKeepsEveryEntry(t *testing.T) {
	for _, fs := range []vfs.FS{vfs.Default, atrest.New(vfs.Default, atrest.NewKey())} {
		o := testOptions(t, fs)
		o.Dir = t.TempDir()
		for i := range uint64(3) { // each start leaves a segment nearly empty
			l := mustOpen(t, o)
			appendSync(t, l.Group(1), Write{Entries: testEntries(1, i+1, i+1, 4, 1000)})
			mustClose(t, l)
		}
		if err := FreeUnused(fs, o.Dir); err != nil {
			t.Fatal(err)
		}
		l := mustOpen(t, o)
		wantLog(t, l.Group(1), 1, 3, always(4), 1000)
		for _, s := range l.Segments() {
			if size := l.FileBytes(s.ID); s.Sealed && size > s.Bytes+2*headerBlock {
				t.Errorf("segment %d has %d bytes in a file of %d", s.ID, s.Bytes, size)
			}
		}
		mustClose(t, l)
	}
}

func TestFreeingTheUnusedSpaceKeepsTheEntriesAfterDamageInTheLastWrite(t *testing.T) {
	const size = 1000
	whole := killed(t, Write{Entries: testEntries(1, 1, 3, 2, size)})[segmentName(1)]
	offsets := map[uint64]int64{}
	for _, r := range recordsOf(t, diskOf(t, map[string][]byte{segmentName(1): whole})) {
		if r.Kind == KindEntry {
			offsets[r.Index] = r.Offset
		}
	}
	for name, c := range map[string]struct{ flipped, marked int64 }{
		"a header after the end mark": {offsets[1] + 32, headerBlock},
		"data before the end mark":    {offsets[1] + recordHeaderBytes, offsets[3] + int64(recordBytes(size))},
	} {
		var loss Loss
		o := tolerant(t, vfs.Default, &loss)
		o.Dir = t.TempDir()
		damaged := bytes.Clone(whole)
		damaged[c.flipped] ^= 1
		mark := syncedEnd{segment: 1, offset: c.marked}
		err := errors.Join(os.WriteFile(filepath.Join(o.Dir, segmentName(1)), damaged, 0o600),
			os.WriteFile(filepath.Join(o.Dir, mark.name()), nil, 0o600), FreeUnused(o.FS, o.Dir))
		if err != nil {
			t.Fatal(err)
		}
		l := mustOpen(t, o)
		if _, err := l.Group(1).Bytes(3, 0, size); err != nil || loss.End {
			t.Errorf("%s: reading the last entry gives %v, and the loss is %v", name, err, loss.Cause)
		}
		mustClose(t, l)
	}
}

func TestFreeingTheUnusedSpaceKeepsTheReturnedRestOfASegment(t *testing.T) {
	const entries, size = 20, 2000
	o := tolerant(t, vfs.Default, new(Loss))
	o.Dir = t.TempDir()
	l := mustOpen(t, o)
	for i := range uint64(entries) {
		appendSync(t, l.Group(1), Write{Entries: testEntries(1, i+1, i+1, 4, size)})
	}
	mustClose(t, l)
	path := filepath.Join(o.Dir, segmentName(1))
	whole := readFile(t, o.FS, path)
	if err := os.Truncate(path, entries*size/2); err != nil {
		t.Fatal(err)
	}
	mustClose(t, mustOpen(t, o))
	if err := errors.Join(os.WriteFile(path, whole, 0o600), FreeUnused(o.FS, o.Dir)); err != nil {
		t.Fatal(err)
	}
	l = mustOpen(t, o)
	wantLog(t, l.Group(1), 1, entries, always(4), size)
	mustClose(t, l)
}

func TestOpeningALongLogTakesLittleMemoryForEachSegment(t *testing.T) {
	const segments = 100
	o := testOptions(t, vfs.NewMem())
	l := mustOpen(t, o)
	appendSync(t, l.Group(1), Write{Entries: testEntries(1, 1, segments, 4, int(o.SegmentBytes/2))})
	mustClose(t, l)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	l = mustOpen(t, o)
	runtime.ReadMemStats(&after)
	mustClose(t, l)
	if each := (after.TotalAlloc - before.TotalAlloc) / segments; each > 32<<10 {
		t.Errorf("%d bytes were allocated for each segment", each)
	}
}
