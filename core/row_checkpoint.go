package core

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// chunkOwner is how a chunk's row begins: (vhost, queue, chunk id) for ready messages, (session,
// channel, first tag) for deliveries in flight. The chunk id of ready messages has their lane above
// bit 32.
type chunkOwner [3]uint64

func (o *chunkOwner) key(dst []byte, t table) []byte { return keyOf(dst, t, o[:]...) }

func (o *chunkOwner) code(c *rowCoder, count *uint64) {
	for i := range o {
		c.u64(&o[i])
	}
	c.u64(count)
}

// usualRef is the fast path for decoding a message reference, which startup does for every queued
// message. It consumes nothing and returns false for unusual or malformed input.
func (c *rowCoder) usualRef(r *ready.Ref) bool {
	var x [4]uint64
	b := c.buf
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
	c.buf = b
	return true
}

func (c *rowCoder) ref(r *ready.Ref) {
	if !c.encoding && c.usualRef(r) {
		return
	}
	c.u64(&r.Number)
	if r.Number == 0 {
		return
	}
	c.u64(&r.Loc)
	c.u32(&r.Size)
	c.u32(&r.Flags)
}

func (c *rowCoder) note(x *ready.Note) {
	c.u64(&x.Number)
	if x.Number == 0 {
		return
	}
	c.i64(&x.Expires)
	c.u64(&x.Body)
}

func (c *rowCoder) membership(x *ready.Note) {
	c.u64(&x.Group)
	c.u64(&x.Turn)
}

// memberships encodes or decodes the end of a chunk of notes, which only message groups need.
func (c *rowCoder) memberships(notes []ready.Note) {
	isMember := func(x ready.Note) bool { return x.Number != 0 && x.Membership != ready.Membership{} }
	if !c.tail(slices.ContainsFunc(notes, isMember)) {
		return
	}
	for i := range notes {
		if notes[i].Number != 0 {
			c.membership(&notes[i])
		}
	}
}

func (c *rowCoder) flight(r *ledger.Record) {
	c.ref(&r.Ref)
	if r.Number == 0 {
		return
	}
	c.u32(&r.Queue)
	c.u32(&r.Consumer)
}

// checkpoint is one run of Checkpoint.
type checkpoint struct {
	m   *Machine
	put func(key, value []byte)
	del func(key []byte)
	key []byte

	annotated []*vhost // those whose batches of annotations may have changed
}

// Changed returns the number of objects that the next Checkpoint will write. Each takes memory
// until then.
func (m *Machine) Changed() int { return len(m.dirty) }

// ChangedMessages returns how many of the changed objects belong to single messages. A checkpoint frees
// most of their memory, unlike that of queues and sessions.
func (m *Machine) ChangedMessages() int { return m.dirtyMessages }

// messagesIn returns 1 for an object that belongs to a single message, and otherwise 0.
func messagesIn(o object) int {
	switch o.(type) {
	case *annotations, *delayed:
		return 1
	}
	return 0
}

// Checkpoint reports the changes since its last call, or since the state was loaded or created, as
// rows to put and delete. The caller must write them in this order in one batch, and later load
// them in key order. The slices are valid only during the callback. Keys start with a table number;
// values are opaque.
func (m *Machine) Checkpoint(put func(key, value []byte), del func(key []byte)) {
	m.CheckpointSome(len(m.dirty), put, del)
}

// CheckpointSome is Checkpoint for the n objects that changed first. Its rows alone are not a
// consistent state: they must start the batch of the next Checkpoint. Entries may be applied in
// between.
func (m *Machine) CheckpointSome(n int, put func(key, value []byte), del func(key []byte)) {
	c := checkpoint{m: m, put: put, del: del}
	n = min(n, len(m.dirty))
	for _, o := range m.dirty[:n] {
		m.dirtyMessages -= messagesIn(o)
		if t, ok := o.(*annotations); ok {
			c.annotations(t)
			continue
		}
		c.row(o)
		switch x := o.(type) {
		case *delayed:
			m.packDelayed(x)
		case *queue:
			c.readyChunks(x)
			c.notes(x)
		case *channel:
			c.flightChunks(x)
		case *vhost:
			c.pendingPurge(x)
		}
	}
	for _, v := range c.annotated {
		c.annotationBatches(v)
	}
	m.dirty = slices.Delete(m.dirty, 0, n)
}

// Exact makes the next Checkpoint rewrite the rows that still refer to consumed messages. Normally,
// consuming from a queue does not rewrite its first chunk. Call it before reading every content
// that the rows refer to.
func (m *Machine) Exact() {
	for _, v := range m.vhosts {
		for q := range v.queues.all() {
			if q.ready.exact() {
				m.changed(q)
			}
		}
		for _, x := range v.pendingPurges {
			if x.list.Exact() {
				m.changed(v)
			}
		}
	}
}

func (c *checkpoint) row(o object) {
	t := o.state()
	t.dirty = false
	c.key = o.key(c.key[:0])
	if t.gone {
		if t.stored {
			c.del(c.key)
		}
		return
	}
	row := c.begin()
	o.code(row)
	c.put(c.key, row.buf)
	t.stored = true
}

func (c *checkpoint) begin() *rowCoder {
	c.m.coder = rowCoder{buf: c.m.coder.buf[:0], encoding: true}
	return &c.m.coder
}

func (c *checkpoint) readyChunks(q *queue) {
	owner := chunkOwner{uint64(q.Vhost), uint64(q.ID)}
	c.lane(owner, 0, &q.ready.zero)
	for i := range q.ready.more {
		c.lane(owner, uint64(i)+1, &q.ready.more[i])
	}
}

// lane adds the changed chunks of one list of ready messages to the checkpoint. owner identifies
// the vhost and the queue.
func (c *checkpoint) lane(owner chunkOwner, lane uint64, list *ready.List) {
	list.Changes(func(id uint32, refs []ready.Ref) {
		owner[2] = lane<<32 | uint64(id)
		row, n := c.begin(), uint64(len(refs))
		owner.code(row, &n)
		for i := range refs {
			row.ref(&refs[i])
		}
		c.key = owner.key(c.key[:0], tableReady)
		c.put(c.key, row.buf)
	}, func(id uint32) {
		owner[2] = lane<<32 | uint64(id)
		c.key = owner.key(c.key[:0], tableReady)
		c.del(c.key)
	})
}

func (c *checkpoint) notes(q *queue) {
	owner := chunkOwner{uint64(q.Vhost), uint64(q.ID)}
	q.notes.Changes(func(id uint32, notes []ready.Note) {
		owner[2] = uint64(id)
		row, n := c.begin(), uint64(len(notes))
		owner.code(row, &n)
		for i := range notes {
			row.note(&notes[i])
		}
		row.memberships(notes)
		c.key = owner.key(c.key[:0], tableNotes)
		c.put(c.key, row.buf)
	}, func(id uint32) {
		owner[2] = uint64(id)
		c.key = owner.key(c.key[:0], tableNotes)
		c.del(c.key)
	})
}

func (c *checkpoint) flightChunks(h *channel) {
	owner := chunkOwner{h.Session, uint64(h.Number)}
	h.flight.Changes(func(base uint64, records []ledger.Record) {
		owner[2] = base
		row, n := c.begin(), uint64(len(records))
		owner.code(row, &n)
		for i := range records {
			row.flight(&records[i])
		}
		c.key = owner.key(c.key[:0], tableFlight)
		c.put(c.key, row.buf)
	}, func(base uint64) {
		owner[2] = base
		c.key = owner.key(c.key[:0], tableFlight)
		c.del(c.key)
	})
}

// RowContents visits the references to content that a row holds, once per reference. Consumed
// references at the head of a chunk may be among them (Exact). Errors: ErrRow.
func RowContents(key, value []byte, visit func(message.Loc, uint32)) error {
	if len(key) == 0 {
		return fmt.Errorf("%w: empty key", ErrRow)
	}
	c := rowCoder{buf: value}
	switch table(key[0]) {
	case tableReady:
		c.visitReady(visit)
	case tableFlight:
		c.visitFlight(visit)
	case tableContent:
		var row contentRow
		row.code(&c)
		visitParts(row.Parts, visit)
	case tableChannel:
		var row channelRow
		row.code(&c)
		visitParts(row.Parts, visit)
		for i := range row.Pending {
			row.Pending[i].visit(visit)
		}
	case tablePage:
		var row pageRow
		row.code(&c)
		visitParts(row.Contents, visit)
	case tableDelayed:
		var row delayedRow
		c.borrowing = true
		row.code(&c)
		row.visit(visit)
	case tableStored:
		var row storedMessageRow
		row.code(&c)
		row.visit(visit)
	case tablePulls:
		var row pullsRow
		row.code(&c)
		row.visit(visit)
	case tableDeferred:
		var row deferredRow
		row.code(&c)
		row.visit(visit)
	default:
		return nil
	}
	return c.err
}

func (c *rowCoder) visitReady(visit func(message.Loc, uint32)) {
	var r ready.Ref
	for _, n := c.chunkHead(ready.ChunkRefs, "invalid count of messages"); n > 0; n-- {
		c.ref(&r)
		if r.Number != 0 && c.err == nil {
			visit(message.Loc(r.Loc), r.Size)
		}
	}
}

func (c *rowCoder) visitFlight(visit func(message.Loc, uint32)) {
	var r ledger.Record
	for _, n := c.chunkHead(ledger.ChunkRecords, "invalid count of deliveries"); n > 0; n-- {
		c.flight(&r)
		if r.Number != 0 && c.err == nil {
			visit(message.Loc(r.Loc), r.Size)
		}
	}
}

func visitParts(parts []message.Part, visit func(message.Loc, uint32)) {
	for i := range parts {
		visit(parts[i].Loc, parts[i].Size)
	}
}

func (c *rowCoder) readyChunk() (chunkOwner, []ready.Ref) {
	return chunkOf(c, ready.ChunkRefs, "invalid count of messages", (*rowCoder).ref)
}

func (c *rowCoder) noteChunk() (chunkOwner, []ready.Note) {
	owner, notes := chunkOf(c, ready.ChunkNotes, "invalid count of expiry times", (*rowCoder).note)
	c.memberships(notes)
	return owner, notes
}

func (c *rowCoder) flightChunk() (chunkOwner, []ledger.Record) {
	return chunkOf(c, ledger.ChunkRecords, "invalid count of deliveries", (*rowCoder).flight)
}

// chunkHead decodes a chunk's owner and its number of items. Above limit, it fails with the text count.
func (c *rowCoder) chunkHead(limit uint64, count string) (owner chunkOwner, n uint64) {
	owner.code(c, &n)
	if n > limit || n > uint64(len(c.buf)) {
		c.fail(count)
		return owner, 0
	}
	return owner, n
}

// chunkOf decodes a chunk's owner and up to limit items. It checks the count before it allocates.
func chunkOf[T any](c *rowCoder, limit uint64, count string, code func(*rowCoder, *T)) (chunkOwner, []T) {
	owner, n := c.chunkHead(limit, count)
	things := make([]T, n)
	for i := range things {
		code(c, &things[i])
	}
	return owner, things
}
