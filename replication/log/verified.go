package log

const (
	verifiedMax   = 64 // maximum number of cached pieces
	verifiedBytes = 8 << 20
)

// verifiedCache keeps the pieces of entries that were last read from disk and verified. A consumer
// that reads messages in order thus reads each chunk once, even with dozens of consumers at
// different positions. Group.mu guards it.
type verifiedCache struct {
	pieces []verifiedPiece // used as a ring once it has verifiedMax elements
	newest int
	bytes  int
}

// verifiedPiece is part of an entry's data, from an offset in it.
type verifiedPiece struct {
	index uint64
	from  int
	data  []byte
}

// get returns size bytes at offset in an entry's data if one cached piece has them all, and
// otherwise nil.
func (c *verifiedCache) get(index uint64, offset, size int) []byte {
	for k := range c.pieces {
		p := &c.pieces[(c.newest-k+len(c.pieces))%len(c.pieces)]
		if p.index == index && offset >= p.from && offset+size <= p.from+len(p.data) {
			return p.data[offset-p.from : offset-p.from+size : offset-p.from+size]
		}
	}
	return nil
}

// leadsTo reports whether the byte before offset is cached, which indicates a sequential read.
func (c *verifiedCache) leadsTo(index uint64, offset int) bool {
	return offset > 0 && c.get(index, offset-1, 1) != nil
}

// put caches a verified part of an entry's data, and evicts the oldest parts to stay within the
// limits.
func (c *verifiedCache) put(index uint64, from int, data []byte) {
	if len(data) > verifiedBytes/4 {
		return
	}
	if len(c.pieces) < verifiedMax {
		c.pieces = append(c.pieces, verifiedPiece{})
		c.newest = len(c.pieces) - 1
	} else {
		c.newest = (c.newest + 1) % verifiedMax
	}
	c.bytes += len(data) - len(c.pieces[c.newest].data)
	c.pieces[c.newest] = verifiedPiece{index, from, data}
	for k := 1; c.bytes > verifiedBytes; k++ {
		p := &c.pieces[(c.newest+k)%len(c.pieces)]
		c.bytes -= len(p.data)
		*p = verifiedPiece{}
	}
}

func (c *verifiedCache) clear() { *c = verifiedCache{} }
