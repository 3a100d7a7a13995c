package codec

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// ChunkOwner is how a chunk's row begins: (vhost, queue, chunk id) for ready messages, (session,
// channel, first tag) for deliveries in flight. The chunk id of ready messages has their lane above
// bit 32.
type ChunkOwner [3]uint64

// Key appends the key of the chunk's row.
func (o *ChunkOwner) Key(dst []byte, t Table) []byte { return Key(dst, t, o[:]...) }

// Code codes the owner, and the number of items that follow.
func (o *ChunkOwner) Code(c *Coder, count *uint64) {
	for i := range o {
		c.U64(&o[i])
	}
	c.U64(count)
}

// usualRef is the fast path for decoding a message reference, which startup does for every queued
// message. It consumes nothing and returns false for unusual or malformed input.
func (c *Coder) usualRef(r *ready.Ref) bool {
	var x [4]uint64
	b := c.Buf
	for i := range x {
		if len(b) < 8 {
			return false
		}
		v := binary.LittleEndian.Uint64(b)
		ends := ^v & 0x8080808080808080
		if ends == 0 {
			return false
		}
		v &= ends ^ (ends - 1) // keep this varint's bytes; the next lines join their 7-bit groups
		v = v&0x007f007f007f007f | v&0x7f007f007f007f00>>1
		v = v&0x00003fff00003fff | v&0x3fff00003fff0000>>2
		x[i], b = v&0x000000000fffffff|v&0x0fffffff00000000>>4, b[bits.TrailingZeros64(ends)/8+1:]
	}
	if x[0] == 0 || x[2]|x[3] > math.MaxUint32 {
		return false
	}
	r.Number = x[0]
	r.Loc = x[1]
	r.Size = uint32(x[2])
	r.Flags = uint32(x[3])
	c.Buf = b
	return true
}

// Ref codes a reference to a message. The number 0 is a gap.
func (c *Coder) Ref(r *ready.Ref) {
	if !c.Encoding && c.usualRef(r) {
		return
	}
	c.U64(&r.Number)
	if r.Number == 0 {
		return
	}
	c.U64(&r.Loc)
	c.U32(&r.Size)
	c.U32(&r.Flags)
}

// Note codes a note, without its membership. The number 0 is a gap.
func (c *Coder) Note(x *ready.Note) {
	c.U64(&x.Number)
	if x.Number == 0 {
		return
	}
	c.I64(&x.Expires)
	c.U64(&x.Body)
}

// membership codes a note's message group.
func (c *Coder) membership(x *ready.Note) {
	c.U64(&x.Group)
	c.U64(&x.Turn)
}

// Memberships encodes or decodes the end of a chunk of notes, which only message groups need.
func (c *Coder) Memberships(notes []ready.Note) {
	isMember := func(x ready.Note) bool { return x.Number != 0 && x.Membership != ready.Membership{} }
	if !c.Tail(slices.ContainsFunc(notes, isMember)) {
		return
	}
	for i := range notes {
		if notes[i].Number != 0 {
			c.membership(&notes[i])
		}
	}
}

// Flight codes a delivery in flight.
func (c *Coder) Flight(r *ledger.Record) {
	c.Ref(&r.Ref)
	if r.Number == 0 {
		return
	}
	c.U32(&r.Queue)
	c.U32(&r.Consumer)
}

// VisitReady decodes a chunk of ready messages, and visits their contents.
func (c *Coder) VisitReady(visit func(message.Loc, uint32)) {
	var r ready.Ref
	for _, n := c.chunkHead(ready.ChunkRefs, "invalid count of messages"); n > 0; n-- {
		c.Ref(&r)
		if r.Number != 0 && c.Err == nil {
			visit(message.Loc(r.Loc), r.Size)
		}
	}
}

// VisitFlight decodes a chunk of deliveries, and visits their contents.
func (c *Coder) VisitFlight(visit func(message.Loc, uint32)) {
	var r ledger.Record
	for _, n := c.chunkHead(ledger.ChunkRecords, "invalid count of deliveries"); n > 0; n-- {
		c.Flight(&r)
		if r.Number != 0 && c.Err == nil {
			visit(message.Loc(r.Loc), r.Size)
		}
	}
}

// ReadyChunk decodes a chunk of ready messages.
func (c *Coder) ReadyChunk() (ChunkOwner, []ready.Ref) {
	return chunkOf(c, ready.ChunkRefs, "invalid count of messages", (*Coder).Ref)
}

// NoteChunk decodes a chunk of notes.
func (c *Coder) NoteChunk() (ChunkOwner, []ready.Note) {
	owner, notes := chunkOf(c, ready.ChunkNotes, "invalid count of expiry times", (*Coder).Note)
	c.Memberships(notes)
	return owner, notes
}

// FlightChunk decodes a chunk of deliveries.
func (c *Coder) FlightChunk() (ChunkOwner, []ledger.Record) {
	return chunkOf(c, ledger.ChunkRecords, "invalid count of deliveries", (*Coder).Flight)
}

// chunkHead decodes a chunk's owner and its number of items. Above limit, it fails with the text count.
func (c *Coder) chunkHead(limit uint64, count string) (owner ChunkOwner, n uint64) {
	owner.Code(c, &n)
	if n > limit || n > uint64(len(c.Buf)) {
		c.Fail(count)
		return owner, 0
	}
	return owner, n
}

// chunkOf decodes a chunk's owner and up to limit items. It checks the count before it allocates.
func chunkOf[T any](c *Coder, limit uint64, count string, code func(*Coder, *T)) (ChunkOwner, []T) {
	owner, n := c.chunkHead(limit, count)
	things := make([]T, n)
	for i := range things {
		code(c, &things[i])
	}
	return owner, things
}
