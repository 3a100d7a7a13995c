package log

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestNoRecycledFileKeepsDroppedEntriesAfterASeal(t *testing.T) {
	for _, retire := range []bool{false, true} {
		mem := vfs.NewMem()
		l := mustOpen(t, testOptions(t, mem))
		g := l.Group(1)
		const rounds, each = 12, 100
		var dropped uint64
		filesWithDropped := func() (names []string) {
			for name, content := range diskFiles(t, mem) {
				for index := uint64(1); index <= dropped; index++ {
					if bytes.Contains(content, testData(1, index, 4, 1000)) {
						names = append(names, name)
						break
					}
				}
			}
			return names
		}
		for i := range uint64(rounds) {
			appendSync(t, g, Write{Entries: testEntries(1, i*each+1, (i+1)*each, 4, 1000)})
			g.TruncateTo((i+1)*each, 4)
			for _, s := range l.Segments() {
				l.Drop(s.ID) //nolint:errcheck // the newest segment is refused
			}
		}
		for next := uint64(rounds*each + 1); !l.segments[len(l.segments)-1].recycled; next++ {
			appendSync(t, g, Write{Entries: testEntries(1, next, next, 4, 1000)})
			g.TruncateTo(next, 4)
		}
		dropped = l.Segments()[0].Groups[0].First - 1
		if filesWithDropped() == nil {
			t.Fatal("no file was recycled")
		}
		last, err := l.Seal()
		for _, s := range l.Segments() {
			if err == nil && s.ID <= last && retire {
				_, err = l.Retire(s.ID)
			} else if err == nil && s.ID <= last {
				err = l.Drop(s.ID)
			}
		}
		if names := filesWithDropped(); err != nil || names != nil {
			t.Errorf("with retire = %v, %v have dropped entries (error: %v)", retire, names, err)
		}
		if again, err := l.Seal(); again != last || err != nil {
			t.Errorf("an unused segment was sealed: %d after %d (error: %v)", again, last, err)
		}
		mustClose(t, l)
	}
}
