package core

import (
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// This file exports and imports the messages of a moving vhost. Messages and queues keep their
// numbers.

// stepsImport is the cost, in steps of the work budget, of importing one message reference, or one
// message's expiry and size.
const stepsImport = 30

func (e *exporter) notes() bool {
	return e.eachQueue(func(q *queue) bool {
		for x := range q.notes.After(e.at.Item) {
			if e.full() {
				return false
			}
			e.item(stepsImport)
			e.U32(&q.ID)
			e.Coder.Note(&x)
			if q.grouped() {
				e.U64(&x.Group) // the groups get new turns, in the order of their messages
			}
			e.at.Item = x.Number
		}
		return true
	})
}

// queueByID returns nil for an unknown queue.
func (in *importer) queueByID() *queue {
	var id uint32
	in.U32(&id)
	return in.v.queueByID(id)
}

func (in *importer) note() {
	var x ready.Note
	q := in.queueByID()
	in.Coder.Note(&x)
	if q != nil && q.grouped() {
		in.U64(&x.Group)
	}
	if in.need(q != nil) {
		q.addNote(&in.m.context, &ready.Ref{}, x)
		in.m.touch(q)
	}
}

func (e *exporter) ready() bool {
	var page [64]ready.Ref
	return e.eachQueue(func(q *queue) bool {
		for q.ready.Len() > 0 && q.ready.Has(int(e.at.Part)) {
			refs := q.ready.Lane(int(e.at.Part)).AppendAfter(page[:0], e.at.Item, len(page))
			if len(refs) == 0 {
				e.at.Part++
				e.at.Item = 0
			}
			for i := range refs {
				if e.full() {
					return false
				}
				e.item(stepsImport + e.v.groupSteps())
				e.U32(&q.ID)
				e.reference(&refs[i])
				e.at.Item = refs[i].Number
			}
		}
		return true
	})
}

func (in *importer) ready() {
	q := in.queueByID()
	if !in.need(q != nil) {
		return
	}
	if r, ok := in.reference(); ok {
		q.enqueue(&in.m.context, r)
	}
}

func (e *exporter) deliveries() bool {
	return e.eachSession(func(s *session) bool {
		for ; e.at.Part < uint64(len(s.channels)); e.at.Part, e.at.Item = e.at.Part+1, 0 {
			h := s.channels[e.at.Part]
			for tag := h.flight.Next(e.at.Item + 1); tag != 0; tag = h.flight.Next(tag + 1) {
				if e.full() {
					return false
				}
				r := h.flight.Get(tag)
				e.owned(s, &deliveryRow{h.Number, tag, r.Queue, r.Consumer})
				e.reference(&r.Ref)
				e.at.Item = tag
			}
			e.steps += stepsVisit
		}
		return true
	})
}

// deliveryRow is an unsettled delivery without its message.
type deliveryRow struct {
	channel         uint16
	tag             uint64
	queue, consumer uint32
}

func (d *deliveryRow) code(c *codec.Coder) {
	c.U16(&d.channel)
	c.U64(&d.tag)
	c.U32(&d.queue)
	c.U32(&d.consumer)
}

func (in *importer) delivery() {
	var d deliveryRow
	s := in.owned(&d)
	if !in.need(s != nil && s.channel(d.channel) != nil) {
		return
	}
	ref, ok := in.reference()
	if !ok {
		return
	}
	m := in.m
	v := in.v
	h := s.channel(d.channel)
	r := ledger.Record{Ref: ref, Queue: d.queue, Consumer: d.consumer}
	h.flight.Put(&m.tagPool, d.tag, r)
	m.fingerprint += flightHash(h, d.tag, &r)
	m.touch(h)
	s.flying++
	v.sizes.AddQueued(v.sizeOf(&ref))
	if ref.Flags&flagGathered != 0 {
		s.reserved++
	}
	if ref.Flags&flagNoAck != 0 {
		s.noAck++
	} else if q := v.queue[d.queue]; q != nil {
		q.Unacked++
		v.unacked++
		q.flying += v.sizeOf(&ref)
		if q.grouped() {
			q.holdGroup(&m.context, h, &r)
		}
		m.touch(q)
	}
}

func (e *exporter) delayed() bool {
	for x := range e.v.delayedAfter(max(e.at.Object, 1) - 1) {
		e.at.Object = x.ID
		if e.full() {
			return false
		}
		e.steps += stepsSession
		if !x.gone {
			e.object(new(x.delayedRow))
			e.Contents = append(e.Contents, x.Parts...)
			e.reference(new(x.ref()))
		}
	}
	return true
}

func (in *importer) delayed() {
	var row delayedRow
	if !in.row(&row) || !in.locate(row.Parts) {
		return
	}
	r, ok := in.reference()
	if !ok {
		return
	}
	row.Vhost = in.v.Vhost
	row.Loc = message.Loc(r.Loc)
	if row.Annotations.Vhost != 0 {
		row.Annotations.Vhost = row.Vhost
	}
	in.m.live.AddParts(row.Parts)
	x := in.v.addDelayed(row)
	x.delayGroup(&in.m.context)
	in.m.touch(x)
}

// movedRef is a reference to a moving vhost's message, with its optional rows, such as annotations.
// They are exported with every reference, because their own tables have no order.
type movedRef struct {
	ready.Ref
	parts  []message.Part
	sides  []string // rows of the tables with flagSideData, each after its table's number
	traced *tracedRow
}

func (x *movedRef) code(c *codec.Coder) {
	c.U64(&x.Number)
	c.U64(&x.Loc)
	c.U32(&x.Size)
	c.U32(&x.Flags)
	if x.Flags&flagInPieces != 0 {
		c.Parts(&x.parts)
	}
	if x.Flags&flagSideData != 0 {
		c.Texts(&x.sides)
	}
	traced := x.traced != nil
	c.Bool(&traced)
	if traced {
		if !c.Encoding {
			x.traced = &tracedRow{}
		}
		x.traced.code(c)
	}
}

func (e *exporter) reference(r *ready.Ref) {
	x := movedRef{Ref: *r, parts: e.v.partsOf(r)}
	e.Contents = append(e.Contents, message.Part{Loc: message.Loc(r.Loc), Size: r.Size})
	e.Contents = append(e.Contents, x.parts...)
	e.steps += len(x.parts) * stepsImport
	for _, side := range e.m.sides {
		if r.Flags&side.flag != flagSideData {
			continue
		}
		if o := side.find(e.v, r.Number); o != nil {
			c := codec.Coder{Buf: o.key(nil)[:1], Encoding: true}
			o.code(&c)
			x.sides = append(x.sides, string(c.Buf))
			e.steps += stepsRow + len(c.Buf)
		}
	}
	if t := e.v.tracedBy(r.Number); t != nil {
		x.traced = &t.tracedRow
		e.steps += stepsObject + len(t.Attempts)
	}
	x.code(&e.Coder)
}

// reference adds a reference to a message whose content the moving vhost's new copy has received.
// The caller must store the reference. It changes nothing if a content is missing.
func (in *importer) reference() (ready.Ref, bool) {
	var x movedRef
	x.code(&in.Coder)
	m, v := in.m, in.v
	loc, ok := v.staged(message.Loc(x.Loc))
	if !in.need(ok) || !in.locate(x.parts) {
		return x.Ref, false
	}
	x.Loc = uint64(loc)
	m.live.Add(x.Loc, x.Size)
	if len(x.parts) > 0 && v.contents.of[x.Number] == nil {
		m.live.AddParts(x.parts)
		contentTable{}.lay(m, v, x.Number, 0, sideData{parts: x.parts})
	}
	m.openAnnotations(v, x.Number)
	for _, side := range m.sides {
		if x.Flags&side.flag != 0 {
			in.countSideRow(side, &x)
		}
	}
	in.countTraced(&x)
	return x.Ref, true
}

// locate replaces locations in the old group's log by those in this group's, and reports whether
// the import continues.
func (in *importer) locate(parts []message.Part) bool {
	for i := range parts {
		loc, ok := in.v.staged(parts[i].Loc)
		parts[i].Loc = loc
		in.need(ok)
	}
	return in.Err == nil
}

// countSideRow counts an imported reference in one of its message's optional rows, such as its
// annotations. The first reference creates the row, if the vhost's old copy has one.
func (in *importer) countSideRow(side sideTable, x *movedRef) {
	for _, text := range x.sides {
		if side.find(in.v, x.Number) != nil || !in.need(text != "") {
			break
		}
		theirs := codec.Coder{Buf: []byte(text[1:])}
		ours := codec.Coder{Encoding: true}
		new(sideRow).codeSide(&theirs)
		(&sideRow{Vhost: in.v.Vhost, Number: x.Number}).codeSide(&ours)
		c := codec.Coder{Buf: append(ours.Buf, theirs.Buf...)}
		if side.load(in.m, codec.Table(text[0]), &c) && in.need(c.Err == nil) {
			side.find(in.v, x.Number).state().stored = false
		}
	}
	if o := side.find(in.v, x.Number); o != nil {
		row, _ := o.side()
		row.Refs++
		in.m.touch(o)
	}
}

// countTraced continues tracing an imported message, if only one queue or delivery refers to it. A
// group may drop a trace at any time, so the count of further references could not be kept right.
func (in *importer) countTraced(x *movedRef) {
	if x.traced == nil || x.traced.Refs != 1 {
		return
	}
	in.m.follow(in.v, x.Number, 1, &sideData{tracing: &tracing{x.traced.Trace, x.traced.Origin}})
	if t := in.v.tracedBy(x.Number); t != nil {
		t.Attempts = x.traced.Attempts
	}
}
