package streams

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
)

// A file is a sequence of blocks. A block is this header, followed by length-prefixed messages:
//
//	payload length (4) | checksum of all later bytes (4) | offset of the first message (8) |
//	stamp (8) | number of messages (4) | version (1) | reserved (3)
//
// All messages of a block have the same timestamp.
const (
	headBytes  = 32
	version    = 1
	blockBytes = 128 << 10 // a block is closed when it reaches this size
	lengthMax  = 192 << 20 // the longest valid block; it fits the largest message
)

// ErrDamaged means that a stream's file is corrupt.
var ErrDamaged = errors.New("a stream's file is damaged")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type head struct {
	length uint32
	sum    uint32
	first  uint64
	stamp  int64
	count  uint32
}

// seal fills in the header and checksum of a complete block.
func seal(block []byte, h head) {
	binary.LittleEndian.PutUint32(block, uint32(len(block)-headBytes))
	binary.LittleEndian.PutUint64(block[8:], h.first)
	binary.LittleEndian.PutUint64(block[16:], uint64(h.stamp))
	binary.LittleEndian.PutUint32(block[24:], h.count)
	binary.LittleEndian.PutUint32(block[28:], version)
	binary.LittleEndian.PutUint32(block[4:], crc32.Checksum(block[8:], castagnoli))
}

func readHead(b []byte) (h head, ok bool) {
	h = head{binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:]), binary.LittleEndian.Uint64(b[8:]),
		int64(binary.LittleEndian.Uint64(b[16:])), binary.LittleEndian.Uint32(b[24:])}
	return h, binary.LittleEndian.Uint32(b[28:]) == version
}

// whole reports whether the block matches its checksum.
func (h *head) whole(block []byte) bool { return crc32.Checksum(block[8:], castagnoli) == h.sum }

// take splits the first message off a block's payload.
func take(b []byte) (message, rest []byte, ok bool) {
	if len(b) < 4 {
		return nil, nil, false
	}
	n := uint64(binary.LittleEndian.Uint32(b))
	if n > uint64(len(b)-4) {
		return nil, nil, false
	}
	return b[4 : 4+n], b[4+n:], true
}
