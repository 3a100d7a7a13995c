package core

import (
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// Some messages have more than a record: the pieces of a big body, annotations. Each such thing
// lies beside the message: in a row of a side table, under the message's number, for as long as
// queues and deliveries refer to the message. The flags of a reference say whether there is
// anything: flagFragmented for pieces, flagSideData for all else. So side tables cost a plain
// message one test of its flags.
//
// Side rows come and go by this file alone. A new table is a type that implements sideTable, a line
// in sideTables, and a field in beside for what its rows are made of.

// sideData is what is to lie beside a message that is about to enter queues; the zero value is
// nothing.
type sideData struct {
	of          uint64         // the message that this one is made of: what lies beside it is passed on; 0 for none
	parts       []message.Part // of a big body
	annotations *annotationData
	queue       uint32   // that has the message, or had the one that it is made of; 0 for none
	remarked    bool     // there will be remarks
	tracing     *tracing // of a message that begins to be traced
}

func (x *sideData) nothing() bool {
	return x.of == 0 && len(x.parts) == 0 && x.annotations == nil && x.tracing == nil
}

// sideTable is a table of rows that lie beside messages.
type sideTable interface {
	// lay makes the row of a message that gets refs references; false if the table has none for it.
	lay(m *Machine, v *vhost, number uint64, refs uint32, x sideData) bool
	// find answers the row of a message, nil for none.
	find(v *vhost, number uint64) sideObject
	// drop ends one reference to a message.
	drop(m *Machine, v *vhost, number uint64)
	each(v *vhost, visit func(object))
	// load takes a row that a checkpoint reported; false if it is another table's.
	load(m *Machine, t table, c *rowCoder) bool
}

// flagged is a side table with the flag that references have to messages with a row in it.
type flagged struct {
	flag uint32
	sideTable
}

var sideTables = []flagged{{flagFragmented, contentTable{}}, {flagSideData, annotationTable{}}, {flagSideData, remarkTable{}}}

// putSideData has x lie beside r, a new message that refs queues are about to get.
func (m *Machine) putSideData(v *vhost, r *ready.Ref, refs int, x sideData) {
	if x.nothing() {
		return
	}
	for i := range m.sides {
		if s := &m.sides[i]; s.lay(m, v, r.Number, uint32(refs), x) {
			r.Flags |= s.flag
		}
	}
	if x.tracing != nil || x.of != 0 && m.follows() {
		m.follow(v, r.Number, uint32(refs), &x)
	}
}

// layMore has x lie beside r, one reference to a message that is in its queues already. All rows
// count the references with the flag.
func (m *Machine) layMore(v *vhost, r *ready.Ref, x sideData) {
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

// dropSideData ends one reference to what lies beside a message.
func (m *Machine) dropSideData(v *vhost, r *ready.Ref) {
	for i := range m.sides {
		if s := &m.sides[i]; r.Flags&s.flag != 0 {
			s.drop(m, v, r.Number)
		}
	}
}

// sideRow is how every row of a side table begins.
type sideRow struct {
	Vhost  uint32
	Number uint64 // the message's
	Refs   uint32 // queues and deliveries that refer to the message
}

func (t *sideRow) codeSide(c *rowCoder) {
	c.u32(&t.Vhost)
	c.u64(&t.Number)
	c.u32(&t.Refs)
}

// sideObject is a row of a side table; side answers its beginning and its place in sideRows.list.
type sideObject interface {
	object
	side() (row *sideRow, at *int)
}

// sideRows are a vhost's rows of one side table.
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

// drop ends one reference to a message; true if it was the last, with which the row goes.
func (s *sideRows[T]) drop(m *Machine, number uint64) (o T, last bool) {
	o, ok := s.of[number]
	if !ok {
		return o, false
	}
	m.touch(o)
	row, at := o.side()
	if row.Refs--; row.Refs > 0 {
		return o, false
	}
	end := len(s.list) - 1
	moved := s.list[end]
	_, place := moved.side()
	s.list[*at], *place = moved, *at
	clear(s.list[end:])
	s.list = s.list[:end]
	delete(s.of, number)
	o.state().gone = true
	return o, true
}
