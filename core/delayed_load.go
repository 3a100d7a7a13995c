package core

import (
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// Each delayed message is stored as a row of its own, so a start reads millions of them. It decodes each
// once, into memory that it reuses, and takes all that Loaded needs from a row before packing it.

// loading is the state that a Machine has only between New and Loaded.
type loading struct {
	decoder codec.Coder
	delayed *delayedView // nil before the first delayed message
	hashes  uint64       // the sum of the hashes of the packed delayed messages
}

// delayedView is a delayed message that refers to the bytes of its row. It is valid until the next decode,
// and no part of it may be kept.
type delayedView struct {
	delayed
	data annotation.Data

	row                 []byte
	beforeLoc, afterLoc []byte // parts of row
}

// decode replaces the view by that of the next row.
func (x *delayedView) decode(c *codec.Coder) {
	x.data = annotation.Data{}
	x.delayedRow = delayedRow{Exchange: x.Exchange, Annotations: annotationsRow{Data: &x.data}}
	c.Borrowing = true
	x.row = c.Buf
	x.codeBeforeLoc(c)
	x.beforeLoc = x.row[:len(x.row)-len(c.Buf)]
	c.U64((*uint64)(&x.Loc))
	x.afterLoc = c.Buf
	x.codeAfterLoc(c)
	c.Borrowing = false
}

// hashOfView is rowHash, but does not encode the row again.
func (m *Machine) hashOfView(x *delayedView) uint64 {
	if len(x.Parts) > 0 { // they have locations too, which differ between replicas
		return m.rowHash(&x.delayed)
	}
	m.coder.Buf = append(append(x.key(m.coder.Buf[:0]), x.beforeLoc...), x.afterLoc...)
	return hashOfEncoded(m.coder.Buf)
}

func (m *Machine) loadDelayed(c *codec.Coder) {
	if m.loading.delayed == nil {
		m.loading.delayed = &delayedView{}
	}
	x := m.loading.delayed
	x.decode(c)
	v := m.vhostOf(c, x.Vhost)
	if v == nil {
		return
	}
	x.vhost = v
	q := v.queue[x.Queue]
	missing := q == nil && x.Died == 0 && x.To == 0
	wrongPriority := q != nil && !q.ready.Has(ready.LaneOf(&ready.Ref{Flags: x.Flags}))
	switch {
	case x.Queue != 0 && (missing || wrongPriority):
		c.Fail("a delayed message's queue is missing, or does not support its priority")
	case x.ID <= v.delayed.newest():
		c.Fail("a delayed message is out of order")
	case x.packable() && v.delayed.unpacked.len() >= m.bounds.unpacked:
		m.loadPacked(x, q)
	default:
		var row delayedRow // the view would keep the caller's bytes
		row.code(&codec.Coder{Buf: x.row})
		v.addDelayed(row).stored = true
	}
}

// loadPacked has the result of addDelayed and packDelayed, and counts the message for Loaded. q may be nil.
func (m *Machine) loadPacked(x *delayedView, q *queue) {
	m.loading.hashes += m.hashOfView(x)
	x.visit(func(loc message.Loc, size uint32) { m.live.Add(uint64(loc), size) })
	x.vhost.countLetter(&x.delayed, 1)
	x.vhost.countDelayed(&x.delayed, 1)
	x.vhost.delayed.addPacked(new(m.packedRowOf(x.delayedRow)), q)
	if q != nil {
		q.delayed.scheduled.add(&x.delayed, 1)
	}
}

// eachDelayedInQueue visits the delayed messages whose Queue is set, in order. visit must neither change
// nor keep them.
func (v *vhost) eachDelayedInQueue(visit func(*delayed)) {
	d := &v.delayed
	if d.len() == v.delayedTotal { // all wait at exchanges
		return
	}
	view := &delayedView{delayed: delayed{meta: meta{stored: true, packed: true}, vhost: v}}
	for id, x := range d.idsAfter(0) {
		if x == nil {
			if d.packed.Value(id, valueNumber) == 0 {
				continue
			}
			r := d.packed.Get(id)
			view.decode(&codec.Coder{Buf: r.Texts[textRest]})
			view.restore(r)
			x = &view.delayed
		}
		if !x.gone && x.Queue != 0 {
			visit(x)
		}
	}
}
