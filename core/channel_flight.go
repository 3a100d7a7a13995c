package core

import (
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// A delivery enters and leaves the deliveries in flight of a channel here, so that the sums and the fingerprint follow.

// fly records a delivery of r in the channel's ledger, and returns its tag. c is nil for a get.
func (m *Machine) fly(h *channel, q *queue, c *consumer, r ready.Ref, noAck bool) (tag uint64) {
	m.countDelivery()
	h.session.countFlight(&m.context, noAck)
	rec := ledger.Record{Ref: r, Queue: q.ID}
	if c != nil {
		rec.Consumer = c.Number
	}
	size := q.vhost.sizeOf(&r)
	q.vhost.sizes.AddQueued(size)
	if noAck {
		rec.Flags |= flagNoAck
		m.releaseKey(q, &r) // the client may publish the key again before the delivery is reported as written
	} else {
		q.Unacked++
		q.vhost.unacked++
		q.flying += size
	}
	tag = h.flight.Add(&m.tagPool, rec)
	if invariant.Enabled {
		invariant.Check(tag > h.LastTag, "a delivery tag is used again")
	}
	m.fingerprint += flightHash(h, tag, &rec)
	if m.observer != nil {
		m.observer.delivered(h, rec)
	}
	h.LastTag = tag
	if !noAck {
		h.flown(&m.context, q, c, tag)
	}
	m.touchInline(h, &h.meta)
	return tag
}

// assign records a delivery to a consumer, and returns its tag.
func (m *Machine) assign(q *queue, c *consumer, r ready.Ref) (tag uint64) {
	h := c.channel
	tag = m.fly(h, q, c, r, c.NoAck)
	countersOfKind(h.session.counters(), q).CountDelivery(&q.counters, c.NoAck, q.vhost.redelivered(&r))
	m.tries(q, r.Number)
	h.Served = c.Number
	h.give()
	if !c.NoAck {
		c.InFlight++
		h.InFlight++
	}
	if c.windowed() {
		c.Unwritten++
		c.UnwrittenBytes += uint64(r.Size)
	}
	return tag
}

// takeFlight ends a delivery and frees its credit. It returns the delivery and its queue, which is
// nil if it was deleted.
func (h *channel) takeFlight(cx *context, tag uint64) (ledger.Record, *queue) {
	cx.steps += stepsDelivery
	r, _ := h.flight.Take(&cx.tagPool, tag)
	if invariant.Enabled {
		invariant.Check(r.Number != 0, "a delivery ends that is not in flight")
	}
	cx.fingerprint -= flightHash(h, tag, &r)
	cx.touchInline(h, &h.meta)
	v := h.session.vhost
	q := v.queueByID(r.Queue)
	c := v.consumerByNumber(r.Consumer)
	size := v.sizeOf(&r.Ref)
	v.sizes.RemoveQueued(size)
	unwritten := tag > h.Written
	if r.Flags&(flagOwed|flagAgain) != 0 {
		h.settleAgain(cx, &r, tag)
		unwritten = false
	}
	if r.Flags&flagNoAck == 0 {
		if q != nil {
			q.Unacked--
			v.unacked--
			q.flying -= size
			if q.grouped() {
				q.releaseGroup(cx, &r.Ref)
			}
			cx.touchInline(q, &q.meta)
		}
		h.settledOne(cx, c, &r)
	}
	if c != nil && c.Limit == 0 && unwritten {
		c.renew(cx, &r)
	}
	if r.Flags&flagGathered != 0 { // the delivery was reserved for a settlement, but its channel ends first
		h.session.reserved--
		r.Flags &^= flagGathered
	}
	h.session.uncountFlight(cx, r.Flags)
	return r, q
}

// settledOne subtracts a settled delivery from the prefetch counts of its channel and consumer, and
// lets the consumers that regain credit continue.
func (h *channel) settledOne(cx *context, c *consumer, r *ledger.Record) {
	if r.Consumer == 0 {
		return
	}
	if invariant.Enabled {
		invariant.Check(h.InFlight > 0 && (c == nil || c.InFlight > 0), "a settled delivery was not counted")
	}
	full := h.Limit > 0 && h.InFlight-h.Owed >= h.Limit
	h.InFlight--
	if full && h.InFlight-h.Owed >= h.Limit && cx.has(feature.WorkBudget) {
		full = false // the channel is still at its prefetch limit, so no other consumer gains credit
	}
	if c != nil {
		c.InFlight--
		cx.touchInline(c, &c.meta)
	}
	switch {
	case full: // all consumers of the channel regain credit, including c
		h.regainAll(cx)
	case c != nil:
		c.regain(cx)
	}
}

// clearFlight frees a channel's empty ledger. Its tags begin again, except in a named session.
func (h *channel) clearFlight(cx *context) {
	invariant.Check(h.flight.Len() == 0, "a channel forgets deliveries in flight")
	h.flight.Clear(&cx.tagPool)
	if h.session.parks() {
		h.flight.Loaded(h.LastTag)
	} else {
		h.LastTag = 0
	}
	h.Written = h.LastTag
}
