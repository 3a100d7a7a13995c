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
