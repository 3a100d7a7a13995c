package ready

import (
	"sort"

	"github.com/understudy-mq/understudy/core/internal/packed"
)

// Chunks in the middle of a list can be packed. The first and the last chunk never are, so pushing and
// popping need not ask.

// unpackedMax is the number of full-sized chunks that a pool's lists may use before they pack any. Queues
// whose consumers keep up thus spend no time on packing.
const unpackedMax = 64

// The fields of a packed reference. A Loc is split, because its two parts vary independently.
const (
	refNumber = iota
	refIndex
	refOffset
	refSize
	refFlags
	refFields

	offsetBits = 24
)

func appendRef(values []uint64, r Ref) []uint64 {
	return append(values, r.Number, r.Loc>>offsetBits, r.Loc%(1<<offsetBits), uint64(r.Size), uint64(r.Flags))
}

// len returns the number of messages in a chunk.
func (c *chunk) len() int {
	if c.packed != nil {
		return c.packed.Len()
	}
	return len(c.refs) - c.start
}

// number returns the number of a chunk's message i.
func (c *chunk) number(i int) uint64 {
	if c.packed != nil {
		return c.packed.At(i, refNumber)
	}
	return c.refs[c.start+i].Number
}

// at returns a chunk's message i.
func (c *chunk) at(i int) Ref {
	x := c.packed
	if x == nil {
		return c.refs[c.start+i]
	}
	return Ref{
		Number: x.At(i, refNumber),
		Loc:    x.At(i, refIndex)<<offsetBits | x.At(i, refOffset),
		Size:   uint32(x.At(i, refSize)),
		Flags:  uint32(x.At(i, refFlags)),
	}
}

// upTo returns how many of a chunk's messages have at most that number.
func (c *chunk) upTo(number uint64) int {
	return sort.Search(c.len(), func(i int) bool { return c.number(i) > number })
}

// appendTo appends a chunk's messages, starting with message from, until dst has limit entries.
func (c *chunk) appendTo(dst []Ref, from, limit int) []Ref {
	for i, n := from, c.len(); i < n && len(dst) < limit; i++ {
		dst = append(dst, c.at(i))
	}
	return dst
}

func (p *Pool) packRefs(refs []Ref) *packed.Records {
	values := p.values[:0]
	for _, r := range refs {
		values = appendRef(values, r)
	}
	p.values = values
	return new(packed.Pack(values, refFields))
}

// pack packs the chunk at a position, if that is in the middle of the list and memory is worth saving.
func (l *List) pack(p *Pool, at int) {
	if p.unpacked <= unpackedMax || at <= l.head || at >= len(l.chunks)-1 || l.chunks[at].packed != nil {
		return
	}
	c := l.chunks[at]
	l.chunks[at] = &chunk{chunkRow: c.chunkRow, packed: p.packRefs(c.live())}
	p.put(c)
}

// unpack returns the chunk at a position, which it unpacks if necessary.
func (l *List) unpack(p *Pool, at int) *chunk {
	if old := l.chunks[at]; old.packed != nil {
		c := p.get(ChunkRefs)
		c.chunkRow = old.chunkRow
		c.refs = old.appendTo(c.refs, 0, ChunkRefs)
		l.chunks[at] = c
	}
	return l.chunks[at]
}
