package log

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestTheChecksumOfALongEntryIsKnownAndNeverAnothers(t *testing.T) {
	l := mustOpen(t, testOptions(t, vfs.NewMem()))
	defer mustClose(t, l)
	g := l.Group(1)
	for i, size := range []int{chunkBytes + 1, 2 * chunkBytes, 100, 9*chunkBytes - 1, chunkBytes, 0} {
		term := uint64(i + 1) // each overrides the one before
		appendSync(t, g, Write{Entries: testEntries(1, 1, 2, term, size)})
		for index := uint64(1); index <= 2; index++ {
			crc, known := g.Checksum(index, term)
			if want := checksum(testData(1, index, term, size)); known != (size > chunkBytes) || known && crc != want {
				t.Errorf("entry %d of %d bytes: %x, %v; want %x", index, size, crc, known, want)
			}
			if _, known := g.Checksum(index+summedMost, term); known {
				t.Error("that of an entry which is not there is known")
			}
		}
	}
}
