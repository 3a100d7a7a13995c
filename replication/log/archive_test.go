package log

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestAnArchiveHasTruncatedEntriesButNoneThatWereReplaced(t *testing.T) {
	l := mustOpen(t, testOptions(t, vfs.NewMem()))
	defer func() { mustClose(t, l) }()
	for group := range uint64(2) {
		appendSync(t, l.Group(group), Write{Entries: testEntries(group, 1, 100, 1, 1000)})
	}
	appendSync(t, l.Group(0), Write{Entries: testEntries(0, 60, 150, 2, 1000)})
	appendSync(t, l.Group(1), Write{SnapshotIndex: 100, SnapshotTerm: 2, Entries: testEntries(1, 101, 150, 2, 1000)})
	l.Group(0).TruncateTo(120, 2)
	l.Group(1).TruncateTo(120, 2)
	mustFlush(t, l)
	for range 2 {
		for group, first := range map[uint64]uint64{0: 1, 1: 101} {
			a, err := l.Group(group).Archive(func() error { return nil })
			if err != nil || a.First() != first {
				t.Fatalf("group %d: %+v, %v", group, a, err)
			}
			for i := first; i <= 150; i++ {
				want := testData(group, i, min(1+i/60, 2), 1000)
				whole, err := a.Entry(i)
				part, _ := a.Bytes(i, 10, 20)
				if !bytes.Equal(whole, want) || !bytes.Equal(part, want[10:30]) {
					t.Fatalf("group %d: entry %d differs: %v", group, i, err)
				}
			}
		}
		l = reopen(t, l)
	}
}

func TestAnArchiveReadsOnlyTheSegmentsOfTheEntriesThatItNeeds(t *testing.T) {
	l := mustOpen(t, testOptions(t, vfs.NewMem()))
	defer func() { mustClose(t, l) }()
	const entries = 2000
	appendSync(t, l.Group(0), Write{Entries: testEntries(0, 1, entries, 1, 1000)})
	l.Group(0).TruncateTo(entries, 1)
	mustFlush(t, l)
	skimmed := 0
	a, err := l.Group(0).Archive(func() error {
		skimmed++
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if data, err := a.Entry(entries / 2); !bytes.Equal(data, testData(0, entries/2, 1, 1000)) || skimmed > entries/10 {
		t.Errorf("reading one entry skims %d records: %v", skimmed, err)
	}
	next := uint64(1)
	for _, p := range a.Parts() {
		err := l.Walk(p.Segment, func(data []byte) error {
			if next < p.First || next > p.Last || !bytes.Equal(data, testData(0, next, 1, 1000)) {
				t.Fatalf("entry %d of %+v differs", next, p)
			}
			next++
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if next != entries+1 {
		t.Errorf("the walk ends before entry %d", next)
	}
}
