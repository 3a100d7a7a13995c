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

// Whoever applies an entry wants the CRC32C of all its data. The writer has just summed a long one chunk by chunk, and that of the whole
// follows from those without a second look at the bytes.

// summed is the checksum of a long entry that was written lately.
type summed struct {
	position
	crc uint32
}

// summedMax is how many of them a group remembers.
const summedMax = 128

// Checksum is the CRC32C of an entry's data, where the log happens to know it: of a long one, soon after it was written. Safe from any goroutine.
func (g *Group) Checksum(index, term uint64) (crc uint32, known bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.summed[index%summedMax]
	return s.crc, s.position == position{index, term}
}

// overChunk has, for each bit of a checksum, what one more chunk makes of it. A CRC is linear.
var overChunk = sync.OnceValue(func() (bits *[32]uint32) {
	bits, zeros := new([32]uint32), make([]byte, chunkBytes)
	for i := range bits {
		bits[i] = updateChecksum(1<<i, zeros) ^ checksum(zeros)
	}
	return bits
})

// extend is updateChecksum for a chunk whose own checksum is known.
func extend(crc uint32, chunk []byte, own uint32) uint32 {
	if len(chunk) != chunkBytes {
		return updateChecksum(crc, chunk)
	}
	for i, bit := range overChunk() {
		own ^= bit & -(crc >> i & 1)
	}
	return own
}
