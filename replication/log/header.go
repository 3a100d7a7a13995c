package log

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
)

// A segment file begins with a header. It has every group's state at that point, so that older
// segments are needed only for their entries. It also has the end of each sealed segment, so that a
// truncated file is detected. The header is synced before the file gets its segment name.

const (
	headerMagic      = "USTDYLOG"
	headerFixedBytes = 64
	headerBlock      = 4096 // headers are padded to a multiple of this size
	headerBytesMax   = 64 << 20
	headerGroupBytes = 64
	headerSealBytes  = 24
)

// position is an entry's index and its term.
type position struct{ index, term uint64 }

// groupState is a group's hard state and log bounds, as written to the files.
type groupState struct {
	group              uint64
	term, vote, commit uint64
	truncated          position
	last               position
}

func (s groupState) empty() bool { return s == groupState{group: s.group} }

// seal is the end of a sealed segment: the offset after its last record, and that record's crc.
type seal struct {
	id    uint64
	end   int64
	chain uint32
}

// header is a segment file's header.
type header struct {
	id     uint64
	nonce  uint64 // random for each use of the file, so that neither stale bytes nor client data can pass for records
	groups []groupState
	seals  []seal
	size   int64  // the size to which the file was preallocated; 0 if an older release wrote it
	bytes  int64  // the header's size on disk
	chain  uint32 // the header's CRC, which seeds that of the first record

	guessed bool // the header is damaged, so groups and seals are unknown
}

func newNonce() uint64 {
	var b [8]byte
	rand.Read(b[:]) //nolint:errcheck // rand.Read never fails
	return binary.LittleEndian.Uint64(b[:])
}

func (h *header) generation() uint32 { return uint32(h.nonce) }

// barrierSeed returns the initial CRC value for the segment's barriers, the records that start each
// write.
func (h *header) barrierSeed() uint32 { return uint32(h.nonce >> 32) }

// encode serializes the segment header, and stores its size and CRC in the fields bytes and chain.
// On disk, little endian:
//
//	0 crc of the rest   4 version   8 magic   16 id   24 nonce   32 size   40 groups   44 seals   48 file size   56 zero
//	64 groups: group, term, vote, commit, truncated index and term, last index and term
//	   seals: id, end, crc
func (h *header) encode() []byte {
	n := headerFixedBytes + headerGroupBytes*len(h.groups) + headerSealBytes*len(h.seals)
	h.bytes = int64((n + headerBlock - 1) / headerBlock * headerBlock)
	b := make([]byte, headerFixedBytes, h.bytes)
	binary.LittleEndian.PutUint32(b[4:], formatVersion)
	copy(b[8:], headerMagic)
	binary.LittleEndian.PutUint64(b[16:], h.id)
	binary.LittleEndian.PutUint64(b[24:], h.nonce)
	binary.LittleEndian.PutUint64(b[32:], uint64(h.bytes))
	binary.LittleEndian.PutUint32(b[40:], uint32(len(h.groups)))
	binary.LittleEndian.PutUint32(b[44:], uint32(len(h.seals)))
	binary.LittleEndian.PutUint64(b[48:], uint64(h.size))
	for _, g := range h.groups {
		for _, v := range [...]uint64{g.group, g.term, g.vote, g.commit,
			g.truncated.index, g.truncated.term, g.last.index, g.last.term} {
			b = binary.LittleEndian.AppendUint64(b, v)
		}
	}
	for _, s := range h.seals {
		b = binary.LittleEndian.AppendUint64(b, s.id)
		b = binary.LittleEndian.AppendUint64(b, uint64(s.end))
		b = binary.LittleEndian.AppendUint64(b, uint64(s.chain))
	}
	b = b[:h.bytes]
	h.chain = checksum(b[4:])
	binary.LittleEndian.PutUint32(b[0:], h.chain)
	return b
}

// headerSize returns a header's full size, given its first headerFixedBytes in b. available is the
// file's size, which it must not exceed.
func headerSize(b []byte, available int64) (int64, error) {
	if string(b[8:16]) != headerMagic {
		return 0, fmt.Errorf("it is not a log segment")
	}
	if v := binary.LittleEndian.Uint32(b[4:]); v != formatVersion {
		return 0, fmt.Errorf("it has format version %d, this program reads %d", v, formatVersion)
	}
	n := binary.LittleEndian.Uint64(b[32:])
	if n < headerBlock || n > headerBytesMax || n%headerBlock != 0 || int64(n) > available {
		return 0, fmt.Errorf("its header claims %d bytes", n)
	}
	return int64(n), nil
}

// parseHeader decodes a segment header and verifies its checksum.
func parseHeader(b []byte) (*header, error) {
	h := &header{
		chain: binary.LittleEndian.Uint32(b),
		id:    binary.LittleEndian.Uint64(b[16:]),
		nonce: binary.LittleEndian.Uint64(b[24:]),
		size:  int64(binary.LittleEndian.Uint64(b[48:])),
		bytes: int64(len(b)),
	}
	if checksum(b[4:]) != h.chain {
		return nil, fmt.Errorf("its header's checksum is wrong")
	}
	groups := int64(binary.LittleEndian.Uint32(b[40:]))
	seals := int64(binary.LittleEndian.Uint32(b[44:]))
	if headerFixedBytes+groups*headerGroupBytes+seals*headerSealBytes > h.bytes {
		return nil, fmt.Errorf("its header claims %d groups and %d segments", groups, seals)
	}
	b = b[headerFixedBytes:]
	word := func() uint64 {
		v := binary.LittleEndian.Uint64(b)
		b = b[8:]
		return v
	}
	for range groups {
		h.groups = append(h.groups, groupState{group: word(), term: word(), vote: word(), commit: word(),
			truncated: position{word(), word()}, last: position{word(), word()}})
	}
	for range seals {
		h.seals = append(h.seals, seal{id: word(), end: int64(word()), chain: uint32(word())})
	}
	return h, nil
}
