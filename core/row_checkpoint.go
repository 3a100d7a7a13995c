package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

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
			if q.ready.Exact() {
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
	c.put(c.key, row.Buf)
	t.stored = true
}

func (c *checkpoint) begin() *codec.Coder {
	c.m.coder = codec.Coder{Buf: c.m.coder.Buf[:0], Encoding: true}
	return &c.m.coder
}

func (c *checkpoint) readyChunks(q *queue) {
	owner := codec.ChunkOwner{uint64(q.Vhost), uint64(q.ID)}
	for i := range q.ready.Count() {
		c.lane(owner, uint64(i), q.ready.Lane(i))
	}
}

// lane adds the changed chunks of one list of ready messages to the checkpoint. owner identifies
// the vhost and the queue.
func (c *checkpoint) lane(owner codec.ChunkOwner, lane uint64, list *ready.List) {
	list.Changes(func(id uint32, refs []ready.Ref) {
		owner[2] = lane<<32 | uint64(id)
		row, n := c.begin(), uint64(len(refs))
		owner.Code(row, &n)
		for i := range refs {
			row.Ref(&refs[i])
		}
		c.key = owner.Key(c.key[:0], tableReady)
		c.put(c.key, row.Buf)
	}, func(id uint32) {
		owner[2] = lane<<32 | uint64(id)
		c.key = owner.Key(c.key[:0], tableReady)
		c.del(c.key)
	})
}

func (c *checkpoint) notes(q *queue) {
	owner := codec.ChunkOwner{uint64(q.Vhost), uint64(q.ID)}
	q.notes.Changes(func(id uint32, notes []ready.Note) {
		owner[2] = uint64(id)
		row, n := c.begin(), uint64(len(notes))
		owner.Code(row, &n)
		for i := range notes {
			row.Note(&notes[i])
		}
		row.Memberships(notes)
		c.key = owner.Key(c.key[:0], tableNotes)
		c.put(c.key, row.Buf)
	}, func(id uint32) {
		owner[2] = uint64(id)
		c.key = owner.Key(c.key[:0], tableNotes)
		c.del(c.key)
	})
}

func (c *checkpoint) flightChunks(h *channel) {
	owner := codec.ChunkOwner{h.Session, uint64(h.Number)}
	h.flight.Changes(func(base uint64, records []ledger.Record) {
		owner[2] = base
		row, n := c.begin(), uint64(len(records))
		owner.Code(row, &n)
		for i := range records {
			row.Flight(&records[i])
		}
		c.key = owner.Key(c.key[:0], tableFlight)
		c.put(c.key, row.Buf)
	}, func(base uint64) {
		owner[2] = base
		c.key = owner.Key(c.key[:0], tableFlight)
		c.del(c.key)
	})
}

// RowContents visits the references to content that a row holds, once per reference. Consumed
// references at the head of a chunk may be among them (Exact). Errors: ErrRow.
func RowContents(key, value []byte, visit func(message.Loc, uint32)) error {
	if len(key) == 0 {
		return fmt.Errorf("%w: empty key", ErrRow)
	}
	c := codec.Coder{Buf: value}
	switch codec.Table(key[0]) {
	case tableReady:
		c.VisitReady(visit)
	case tableFlight:
		c.VisitFlight(visit)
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
		c.Borrowing = true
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
	return c.Err
}

func visitParts(parts []message.Part, visit func(message.Loc, uint32)) {
	for i := range parts {
		visit(parts[i].Loc, parts[i].Size)
	}
}
