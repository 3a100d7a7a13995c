package log

import (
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
