package log

import (
	"slices"
	"sync"
)

// appendEachSum appends the checksum of each chunk of data.
func appendEachSum(sums []uint32, data []byte) []uint32 {
	for chunk := range slices.Chunk(data, chunkBytes) {
		sums = append(sums, checksum(chunk))
	}
	return sums
}

// The store needs the CRC32C of each entry's data. The writer has just summed a large entry chunk
// by chunk, and derives the total without reading the bytes again. DESIGN.md has the gain.

// summed is the checksum of a recently written large entry.
type summed struct {
	position
	crc uint32
}

// summedMax is the number of entry checksums that a group caches.
const summedMax = 128

// Checksum returns the CRC32C of an entry's data, if the entry is larger than a chunk and was
// written recently. It is safe from any goroutine.
func (g *Group) Checksum(index, term uint64) (crc uint32, known bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.summed[index%summedMax]
	return s.crc, s.position == position{index, term}
}

// overChunk is a table of how each bit of a CRC affects the CRC after one more chunk of data. A CRC
// is linear, so these effects can be combined by XOR.
var overChunk = sync.OnceValue(func() (bits *[32]uint32) {
	bits = new([32]uint32)
	zeros := make([]byte, chunkBytes)
	for i := range bits {
		bits[i] = updateChecksum(1<<i, zeros) ^ checksum(zeros)
	}
	return bits
})

// extend continues crc over a chunk whose own checksum is known. A full-size chunk need not be read
// for that.
func extend(crc uint32, chunk []byte, own uint32) uint32 {
	if len(chunk) != chunkBytes {
		return updateChecksum(crc, chunk)
	}
	for i, bit := range overChunk() {
		own ^= bit & -(crc >> i & 1)
	}
	return own
}
