package log

import (
	"encoding/binary"
	"hash/crc32"
)

// These constants define the on-disk format, which DESIGN.md explains. A change that older versions
// cannot read needs a new formatVersion.
const (
	formatVersion = 1

	recordHeaderBytes = 48
	recordAlign       = 8 // alignment of records, which limits the offsets at which to search for barriers
	barrierDataBytes  = 32
	barrierBytes      = recordHeaderBytes + barrierDataBytes
	dataBytesMax      = 1<<30 - 1 // the in-memory index stores a length in 30 bits
	// chunkBytes is the unit in which the data of a record can be read and checked without the rest.
	chunkBytes = 16 << 10
)

// Kind is the type of a record.
type Kind uint8

// The kinds of records. Their numbers are stored.
const (
	KindBarrier   Kind = 1 // starts each write; has its own offset and the segment's synced offset
	KindEntry     Kind = 2 // one raft entry
	KindHardState Kind = 3 // index is the commit index, term the term, the data 8 bytes of vote
	KindTruncate  Kind = 4 // the group's entries up to and including index are discarded
	KindSnapshot  Kind = 5 // the group's log is empty and begins after index
)

func (k Kind) String() string {
	switch k {
	case KindBarrier:
		return "barrier"
	case KindEntry:
		return "entry"
	case KindHardState:
		return "hardstate"
	case KindTruncate:
		return "truncate"
	case KindSnapshot:
		return "snapshot"
	}
	return "unknown"
}

// The values of the term field in a barrier, the record that starts each write. The field marks the
// last write before a clean close.
const (
	barrierOpen   = 0
	barrierClosed = 1
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// recordHeader precedes each record's data. On disk, little endian:
//
//	0 crc of bytes 4..48, seeded with the chain   4 data length   8 crc of the data   12 generation
//	16 kind   17 entry type   18 previous term   24 group   32 index   40 term
//	48 data, padded to 8
//	   of data longer than a chunk: the crc of each chunk, padded to 8; "crc of the data" is then the crc of these
//
// The chain is the CRC of the previous record. A barrier's CRC is seeded from its segment's nonce
// instead, so that it can be recognized in isolation; it carries the chain in its data.
type recordHeader struct {
	chain      uint32 // this record's CRC, which seeds the CRC of the next record
	size       uint32
	dataCRC    uint32
	generation uint32
	kind       Kind
	entryType  uint8
	group      uint64
	index      uint64
	term       uint64
	// previous is the term of the entry before, if this entry is the first of its term, and otherwise 0. It
	// has 48 bits. Versions up to 0.5 write 0, and ignore it.
	previous uint64
}

// put encodes h at the start of b with a CRC seeded by seed, and stores that CRC in h.chain.
func (h *recordHeader) put(b []byte, seed uint32) {
	_ = b[recordHeaderBytes-1]
	binary.LittleEndian.PutUint32(b[4:], h.size)
	binary.LittleEndian.PutUint32(b[8:], h.dataCRC)
	binary.LittleEndian.PutUint32(b[12:], h.generation)
	binary.LittleEndian.PutUint64(b[16:], uint64(h.kind)|uint64(h.entryType)<<8|h.previous<<16)
	binary.LittleEndian.PutUint64(b[24:], h.group)
	binary.LittleEndian.PutUint64(b[32:], h.index)
	binary.LittleEndian.PutUint64(b[40:], h.term)
	h.chain = crc32.Update(seed, castagnoli, b[4:recordHeaderBytes])
	binary.LittleEndian.PutUint32(b[0:], h.chain)
}

// parseRecordHeader decodes a record header, and reports whether its CRC, seeded by seed, is
// correct.
func parseRecordHeader(b []byte, seed uint32) (h recordHeader, ok bool) {
	h = recordHeader{
		chain:      binary.LittleEndian.Uint32(b[0:]),
		size:       binary.LittleEndian.Uint32(b[4:]),
		dataCRC:    binary.LittleEndian.Uint32(b[8:]),
		generation: binary.LittleEndian.Uint32(b[12:]),
		kind:       Kind(b[16]),
		entryType:  b[17],
		previous:   binary.LittleEndian.Uint64(b[16:]) >> 16,
		group:      binary.LittleEndian.Uint64(b[24:]),
		index:      binary.LittleEndian.Uint64(b[32:]),
		term:       binary.LittleEndian.Uint64(b[40:]),
	}
	return h, crc32.Update(seed, castagnoli, b[4:recordHeaderBytes]) == h.chain
}

// barrier is the data of the record that starts each write, and states how much of the segment was
// synced before it.
type barrier struct {
	nonce   uint64
	offset  int64  // the barrier's own offset in the segment
	durable int64  // the offset up to which the segment was synced before this write
	chain   uint32 // the CRC of the previous record
}

func (r barrier) put(b []byte) {
	binary.LittleEndian.PutUint64(b[0:], r.nonce)
	binary.LittleEndian.PutUint64(b[8:], uint64(r.offset))
	binary.LittleEndian.PutUint64(b[16:], uint64(r.durable))
	binary.LittleEndian.PutUint64(b[24:], uint64(r.chain))
}

func parseBarrier(b []byte) barrier {
	return barrier{
		nonce:   binary.LittleEndian.Uint64(b[0:]),
		offset:  int64(binary.LittleEndian.Uint64(b[8:])),
		durable: int64(binary.LittleEndian.Uint64(b[16:])),
		chain:   uint32(binary.LittleEndian.Uint64(b[24:])),
	}
}

// padded returns n rounded up to the alignment of records.
func padded(n int) int { return (n + recordAlign - 1) &^ (recordAlign - 1) }

// chunksOf counts the chunk checksums that follow n bytes of data: none for a single chunk.
func chunksOf(n int) int {
	if n <= chunkBytes {
		return 0
	}
	return (n + chunkBytes - 1) / chunkBytes
}

// payloadBytes returns the on-disk size of n bytes of data, including padding and chunk checksums.
func payloadBytes(n int) int { return padded(n) + padded(4*chunksOf(n)) }

// recordBytes returns the on-disk size of a record with n bytes of data.
func recordBytes(n int) int { return recordHeaderBytes + payloadBytes(n) }

// dataChecksum returns the value of a record header's dataCRC for data.
func dataChecksum(data []byte) uint32 {
	if len(data) <= chunkBytes {
		return checksum(data)
	}
	crc := uint32(0)
	for ; len(data) > 0; data = data[min(chunkBytes, len(data)):] {
		crc = addChunk(crc, checksum(data[:min(chunkBytes, len(data))]))
	}
	return crc
}

// addChunk adds one chunk's checksum to the CRC over all chunk checksums.
func addChunk(crc, chunk uint32) uint32 {
	var b [4]byte
	binary.LittleEndian.PutUint32(b[:], chunk)
	return updateChecksum(crc, b[:])
}

func updateChecksum(crc uint32, b []byte) uint32 { return crc32.Update(crc, castagnoli, b) }
