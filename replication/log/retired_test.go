package log

import (
	"bytes"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// retireAll retires the segments that have no entry after index.
func retireAll(t *testing.T, l *Log, index uint64) (list []Retired) {
	t.Helper()
	for _, s := range l.Segments() {
		if !s.Sealed || slices.ContainsFunc(s.Groups, func(r GroupRange) bool { return r.Last > index }) {
			break
		}
		r, err := l.Retire(s.ID)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, r)
	}
	return list
}

// retiredLog returns a log of 900 entries, of which 800 are truncated, and its retired segments.
func retiredLog(t *testing.T) (*Log, []Retired) {
	t.Helper()
	l := mustOpen(t, testOptions(t, vfs.NewMem()))
	appendSync(t, l.Group(1), Write{Entries: testEntries(1, 1, 10, 1, 1000)})
	l = reopen(t, l)
	appendSync(t, l.Group(1), Write{Entries: testEntries(1, 11, 800, 1, 1000)})
	l.Group(1).TruncateTo(800, 1)
	mustFlush(t, l)
	appendSync(t, l.Group(1), Write{Entries: testEntries(1, 801, 900, 1, 1000)})
	return l, retireAll(t, l, 800)
}

func TestRetiredSegmentsAreReadableWithFewOpenFilesAndNoUnusedSpace(t *testing.T) {
	l, retired := retiredLog(t)
	defer func() { mustClose(t, l) }()
	for range 2 {
		if first := retired[0]; l.FileBytes(first.ID) != first.Bytes {
			t.Errorf("a segment of %d bytes takes %d", first.Bytes, l.FileBytes(first.ID))
		}
		a, err := l.Group(1).Archive(func() error { return nil })
		if err != nil {
			t.Fatal(err)
		}
		for i := uint64(1); i <= 900; i++ {
			if got, err := a.Entry(i); !bytes.Equal(got, testData(1, i, 1, 1000)) {
				t.Fatalf("entry %d differs: %v", i, err)
			}
		}
		open := slices.DeleteFunc(slices.Clone(l.segments), func(s *segment) bool { return !s.retired.Load() || s.file == nil })
		if len(open) > retiredOpen || l.Stats().Retired <= retiredOpen {
			t.Errorf("%d of %d retired segments are open, and the statistics are %+v", len(open), len(retired), l.Stats())
		}
		o := l.o
		o.Retired = retired
		mustClose(t, l)
		l = mustOpen(t, o)
	}
	dropAll(t, l)
	wantLog(t, l.Group(1), 801, 900, always(1), 1000)
}

func TestOpenDoesNotReadRetiredSegments(t *testing.T) {
	l, retired := retiredLog(t)
	o := l.o
	o.Retired = retired
	mustClose(t, l)
	for _, r := range retired {
		f, err := o.FS.Create(l.segmentPath(r.ID), category) // any read of the empty file fails
		if err != nil || f.Close() != nil {
			t.Fatal(err)
		}
	}
	l = mustOpen(t, o)
	defer mustClose(t, l)
	wantLog(t, l.Group(1), 801, 900, always(1), 1000)
}

func TestOpenReadsASegmentThatIsWronglyListedAsRetired(t *testing.T) {
	l, _ := retiredLog(t)
	o := l.o
	for _, s := range l.segments[:len(l.segments)-1] {
		o.Retired = append(o.Retired, Retired{s.info(), s.chain})
		o.Retired = append(o.Retired, Retired{SegmentInfo{ID: s.id, Bytes: s.end}, s.chain + 1}) // of another log
	}
	mustClose(t, l)
	l = mustOpen(t, o)
	defer mustClose(t, l)
	wantLog(t, l.Group(1), 801, 900, always(1), 1000)
}
