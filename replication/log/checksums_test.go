package log

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestTheCachedChecksumBelongsToTheRequestedEntry(t *testing.T) {
	l := mustOpen(t, testOptions(t, vfs.NewMem()))
	defer mustClose(t, l)
	g := l.Group(1)
	for i, size := range []int{chunkBytes + 1, 2 * chunkBytes, 100, 9*chunkBytes - 1, chunkBytes, 0} {
		term := uint64(i + 1) // each round overwrites the previous round's entries
		appendSync(t, g, Write{Entries: testEntries(1, 1, 2, term, size)})
		for index := uint64(1); index <= 2; index++ {
			crc, known := g.Checksum(index, term)
			if want := checksum(testData(1, index, term, size)); known != (size > chunkBytes) || (known && crc != want) {
				t.Errorf("entry %d of %d bytes: %x, %v; want %x", index, size, crc, known, want)
			}
			if _, known := g.Checksum(index+summedMax, term); known {
				t.Error("that of an entry which is not there is known")
			}
		}
	}
}

func TestChunksSummedSideBySideHaveTheSameChecksums(t *testing.T) {
	data := make([]byte, 8*chunkBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	for from := range 9 {
		for size := chunkBytes; size < len(data); size += chunkBytes {
			for _, b := range [][]byte{data[from:][:size-1], data[from:][:size], data[from:][:size+1]} {
				if got, want := appendSums(nil, b), appendEachSum(nil, b); !slices.Equal(got, want) {
					t.Fatalf("%d bytes from %d: %x, want %x", len(b), from, got, want)
				}
			}
		}
	}
}

func BenchmarkSumsOfWhatIsNotInTheCache(b *testing.B) {
	data := bytes.Repeat([]byte{1}, 256<<20)
	for name, sum := range map[string]func([]uint32, []byte) []uint32{"each": appendEachSum, "side by side": appendSums} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(data)))
			for b.Loop() {
				sum(nil, data)
			}
		})
	}
}
