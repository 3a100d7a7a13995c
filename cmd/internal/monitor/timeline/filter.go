package timeline

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math/bits"
)

// A filter is a Bloom filter of the ids in one segment of the log. All bits of a key are in one
// block, so a search reads 64 bytes for each segment. A block ends with a checksum, which also covers
// its number and the file's size.
const (
	blockBytes    = 64
	blockSumAt    = blockBytes - 4
	keysPerBlock  = 20
	bitsPerKey    = 7
	filterVersion = 1 // part of the file's name
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var errFilter = errors.New("the filter is damaged")

// key is the hash of an id.
type key uint32

func keyOf(id []byte) key { return key(crc32.Checksum(id, castagnoli)) }

// scramble spreads the bits of a number.
func scramble(x uint64) uint64 {
	high, low := bits.Mul64(x^0x9e3779b97f4a7c15, 0xc2b2ae3d27d4eb4f)
	return high ^ low
}

// place returns a key's block among so many, and its bits in that block.
func (k key) place(blocks int64) (block int64, set [bitsPerKey]uint16) {
	x := scramble(uint64(k))
	block = int64((x >> 32) * uint64(blocks) >> 32)
	x = scramble(x)
	for i := range set {
		set[i] = uint16((x & 511) * 8 * blockSumAt >> 9)
		x >>= 9
	}
	return block, set
}

func blockSum(b []byte, block, blocks int64) uint32 {
	return crc32.Update(uint32(scramble(uint64(block<<32|blocks))), castagnoli, b[:blockSumAt])
}

// encodeFilter returns the filter of some keys.
func encodeFilter(keys []key) []byte {
	blocks := int64(len(keys)/keysPerBlock + 1)
	filter := make([]byte, blocks*blockBytes)
	for _, k := range keys {
		block, set := k.place(blocks)
		b := filter[block*blockBytes:][:blockBytes]
		for _, bit := range set {
			b[bit/8] |= 1 << (bit % 8)
		}
	}
	for block := range blocks {
		b := filter[block*blockBytes:]
		binary.LittleEndian.PutUint32(b[blockSumAt:], blockSum(b, block, blocks))
	}
	return filter
}

// filterHas reports whether a filter of the given size may have one of the keys.
func filterHas(filter io.ReaderAt, size int64, keys ...key) (bool, error) {
	blocks := size / blockBytes
	b := make([]byte, blockBytes)
	for _, k := range keys {
		block, set := k.place(blocks)
		if n, _ := filter.ReadAt(b, block*blockBytes); n < len(b) {
			return true, errFilter
		}
		if binary.LittleEndian.Uint32(b[blockSumAt:]) != blockSum(b, block, blocks) {
			return true, errFilter
		}
		all := true
		for _, bit := range set {
			all = all && b[bit/8]&(1<<(bit%8)) != 0
		}
		if all {
			return true, nil
		}
	}
	return false, nil
}
