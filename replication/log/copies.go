package log

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Copy is an entry as one node has stored it, without verification.
type Copy struct {
	Term uint64 // 0 if unknown
	Type raftpb.EntryType
	Size int
	CRC  uint32
	// Payload is the data with its padding and chunk checksums. It is nil if the entry's record is
	// missing, and Type, Size and CRC are then unknown.
	Payload []byte
}

// Copy returns what the log has of an entry. Unreadable bytes are zero. Errors: raft.ErrCompacted,
// raft.ErrUnavailable.
func (g *Group) Copy(index uint64) (Copy, error) {
	g.mu.Lock()
	s, err := g.index.at(index)
	cached := g.index.entry(index)
	g.mu.Unlock()
	if err != nil || s.missing() {
		return Copy{Term: s.term}, err
	}
	c := Copy{Term: s.term, Type: s.entryType(), Size: s.bytes(), CRC: s.crc, Payload: make([]byte, payloadBytes(s.bytes()))}
	if cached != nil {
		copy(c.Payload, cached.Data)
		c.CRC = dataChecksum(cached.Data)
		return c, nil
	}
	err = g.log.read(s.segment, int64(s.offset), c.Payload)
	if errors.Is(err, raft.ErrCompacted) {
		return c, err
	}
	_ = g.check(index, s, err != nil || c.intact()) // starts this node's own repair
	return c, nil
}

func (c Copy) intact() bool { return dataChecksum(c.Payload[:c.Size]) == c.CRC }

// chunk returns the chunk that starts at an offset, and its stored checksum.
func (c Copy) chunk(at int) (data []byte, sum uint32) {
	data = c.Payload[at:min(at+chunkBytes, c.Size)]
	if chunksOf(c.Size) == 0 {
		return data, c.CRC
	}
	return data, binary.LittleEndian.Uint32(c.Payload[padded(c.Size)+4*(at/chunkBytes):])
}

// Merge returns the entry of which it is given copies, or nil if they do not suffice. All of them may
// be damaged: each chunk comes from a copy that has it intact, or else each bit from two of three. The
// result is verified against the first copy that has a checksum.
func Merge(index uint64, copies []Copy) *raftpb.Entry {
	var usable []Copy
	for _, c := range copies {
		whole := c.Payload != nil && c.Size >= 0 && c.Size <= len(c.Payload) && len(c.Payload) == payloadBytes(c.Size)
		if whole && (usable == nil || (c.Term == usable[0].Term && c.Size == usable[0].Size && c.CRC == usable[0].CRC)) {
			usable = append(usable, c)
		}
	}
	if usable == nil {
		return nil
	}
	merged := usable[0]
	if at := slices.IndexFunc(usable, Copy.intact); at >= 0 {
		merged = usable[at]
	} else {
		merged.Payload = nil
		for at := 0; at < merged.Size; at += chunkBytes {
			merged.Payload = append(merged.Payload, mergeChunk(usable, at)...)
		}
	}
	if !merged.intact() {
		return nil
	}
	return makeEntry(index, makeSlot(merged.Term, merged.Type, merged.Size), merged.Payload[:merged.Size:merged.Size])
}

func mergeChunk(copies []Copy, at int) []byte {
	var chunks [][]byte
	for _, c := range copies {
		data, sum := c.chunk(at)
		if checksum(data) == sum {
			return data
		}
		chunks = append(chunks, data)
	}
	merged := bytes.Clone(chunks[0])
	for i := 0; len(chunks) >= 3 && i < len(merged); i++ {
		merged[i] = chunks[0][i]&chunks[1][i] | chunks[0][i]&chunks[2][i] | chunks[1][i]&chunks[2][i]
	}
	return merged
}

// CorrectBits undoes the damage of each chunk whose checksum points to one flipped bit. That uses up
// most of the checksum: one in 32,768 chunks with other damage passes as intact afterwards. It is
// therefore only for an entry of which no other copy exists.
func (c Copy) CorrectBits() {
	for at := 0; at < c.Size; at += chunkBytes {
		data, sum := c.chunk(at)
		if bit, found := flippedBit(checksum(data), sum, len(data)); found && bit < 8*len(data) {
			data[bit/8] ^= 1 << (bit % 8)
		}
	}
}
