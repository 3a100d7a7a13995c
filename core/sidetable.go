package core

import (
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// Data that only some messages have, such as the parts of a large body or annotations, is a row of
// a side table. The row is keyed by the message's number, and lives while queues or deliveries
// refer to the message. A reference's flags show that such rows exist: flagInPieces for parts,
// flagSideData for the rest. A plain message therefore costs one test of its flags.
//
// Only this file creates and deletes side rows. A new table needs a type that implements sideTable,
// a line in sideTables, and a field in sideData.

// sideData is the input for a new message's optional rows, such as its annotations. The zero value
// creates none.
type sideData struct {
	of          uint64         // the original message, whose side rows this one inherits; 0 for none
	parts       []message.Part // the parts of a large body
	annotations *annotation.Data
	queue       uint32   // the queue of the message, or of its original; 0 for none
	remarked    bool     // create an empty row for consumer annotations
	tracing     *tracing // starts tracing the message
}

func (x *sideData) nothing() bool {
	return x.of == 0 && len(x.parts) == 0 && x.annotations == nil && x.tracing == nil
}

// sideTable is a table of optional per-message rows.
type sideTable interface {
	// lay creates a message's row with refs references. It returns false if x has no data for this
	// table.
	lay(m *Machine, v *vhost, number uint64, refs uint32, x sideData) bool
	// find returns the row of a message, nil for none. Call openAnnotations before changing it.
	find(v *vhost, number uint64) sideObject
	// drop ends one reference to a message.
	drop(m *Machine, v *vhost, number uint64)
	// each visits the rows that are objects.
	each(v *vhost, visit func(object))
	// load takes a row that a checkpoint reported; false if it is another table's.
	load(m *Machine, t codec.Table, c *codec.Coder) bool
}

// flagged pairs a table of optional per-message rows with the flag that marks the messages that
// have a row in it.
type flagged struct {
	flag uint32
	sideTable
}

var sideTables = []flagged{{flagInPieces, contentTable{}}, {flagSideData, annotationTable{}}, {flagSideData, remarkTable{}}}

// putSideData creates the optional rows, such as annotations, of a new message r that is about to
// enter refs queues.
func (m *Machine) putSideData(v *vhost, r *ready.Ref, refs int, x sideData) {
	if x.nothing() {
		return
	}
	for i := range m.sides {
		if s := &m.sides[i]; s.lay(m, v, r.Number, uint32(refs), x) {
			r.Flags |= s.flag
		}
	}
	if x.tracing != nil || (x.of != 0 && m.follows()) {
		m.follow(v, r.Number, uint32(refs), &x)
	}
}

// layMore adds optional rows, such as annotations, to an already enqueued message, and flags its
// reference r. Each such row counts the flagged references.
func (m *Machine) layMore(v *vhost, r *ready.Ref, x sideData) {
	m.openAnnotations(v, r.Number)
	refs := uint32(1)
	for i := range m.sides {
		if o := m.sides[i].find(v, r.Number); m.sides[i].flag == flagSideData && o != nil {
			row, _ := o.side()
			if r.Flags&flagSideData == 0 {
				row.Refs++
				m.touch(o)
			}
			refs = row.Refs
		}
	}
	for i := range m.sides {
		if s := &m.sides[i]; s.flag == flagSideData && s.find(v, r.Number) == nil {
			s.lay(m, v, r.Number, refs, x)
		}
	}
	r.Flags |= flagSideData
}

// dropSideData releases one reference to each of a message's optional rows, such as its
// annotations.
func (m *Machine) dropSideData(v *vhost, r *ready.Ref) {
	for i := range m.sides {
		if s := &m.sides[i]; r.Flags&s.flag != 0 {
			s.drop(m, v, r.Number)
		}
	}
}

// eachReference visits every reference to a message of the vhost.
func (v *vhost) eachReference(visit func(ready.Ref)) {
	for q := range v.queues.all() {
		q.ready.Each(visit)
	}
	for _, x := range v.pendingPurges {
		x.list.Each(visit)
	}
	v.eachDelayedInQueue(func(x *delayed) { visit(x.ref()) })
	for s := range v.sessions.all() {
		for _, h := range s.channels {
			h.flight.Each(func(_ uint64, r *ledger.Record) { visit(r.Ref) })
		}
	}
}

// sideRow has the fields that every optional per-message row starts with.
type sideRow struct {
	Vhost  uint32
	Number uint64 // the message's number
	Refs   uint32 // queues and deliveries that refer to the message
}

func (t *sideRow) codeSide(c *codec.Coder) {
	c.U32(&t.Vhost)
	c.U64(&t.Number)
	c.U32(&t.Refs)
}

// sideObject is an optional per-message row. side returns its common fields and its index in
// sideRows.list.
type sideObject interface {
	object
	side() (row *sideRow, at *int)
}

// sideRows holds a vhost's optional per-message rows of one kind.
type sideRows[T sideObject] struct {
	list []T          // in no order
	of   map[uint64]T // by message
}

func (s *sideRows[T]) add(o T) T {
	if s.of == nil {
		s.of = make(map[uint64]T)
	}
	row, at := o.side()
	*at = len(s.list)
	s.list = append(s.list, o)
	s.of[row.Number] = o
	return o
}

func (s *sideRows[T]) find(number uint64) sideObject {
	if o, ok := s.of[number]; ok {
		return o
	}
	return nil
}

// drop releases one reference to a message's row. If that was the last, it deletes the row and
// returns true.
func (s *sideRows[T]) drop(m *Machine, number uint64) (o T, last bool) {
	o, ok := s.of[number]
	if !ok {
		return o, false
	}
	m.touch(o)
	row, _ := o.side()
	row.Refs--
	if row.Refs > 0 {
		return o, false
	}
	s.remove(o)
	o.state().gone = true
	return o, true
}

func (s *sideRows[T]) remove(o T) {
	row, at := o.side()
	end := len(s.list) - 1
	moved := s.list[end]
	_, place := moved.side()
	s.list[*at], *place = moved, *at
	clear(s.list[end:])
	s.list = s.list[:end]
	delete(s.of, row.Number)
}
