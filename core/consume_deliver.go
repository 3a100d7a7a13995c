package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// wait schedules a queue to be served at the end of the command, if it has ready messages and
// either a consumer with credit or a length limit to enforce.
func (m *Machine) wait(q *queue) {
	if (q.first != nil || q.trims) && q.ready.len() > 0 {
		m.await(q)
	}
}

func (m *Machine) await(q *queue) {
	if !q.waiting {
		q.waiting = true
		m.waiting = append(m.waiting, q)
	}
}

// serve runs at the end of a command. For each waiting queue it delivers messages to consumers with
// credit, and then removes those that overflow or have expired.
func (m *Machine) serve() {
	if len(m.owing) > 0 {
		m.resendAll()
	}
	for i := 0; i < len(m.waiting); i++ {
		q := m.waiting[i]
		q.waiting = false
		if q.vhost.suspended() {
			continue
		}
		m.feed(q)
		if q.trims {
			m.trim(q)
			m.feed(q) // trim may have removed the expired message that stopped the first feed
		}
		m.expire(q)
	}
	clear(m.waiting)
	m.waiting = m.waiting[:0]
}

// feed hands ready messages to consumers with credit, one each in turn.
func (m *Machine) feed(q *queue) {
	if m.handsOver(q) || q.Paused || (q.vhost.tearingDown() && !m.fansOut()) {
		return
	}
	if q.grouped() {
		m.feedGroups(q)
		return
	}
	for q.first != nil && q.ready.len() > 0 {
		if m.commandSpent() {
			m.leaveBehind(q)
			return
		}
		if q.notes.Len() > 0 && !m.expireHead(q) {
			if q.lettersPaused() && q.ready.len() > 0 { // the timer of a paused queue ignores expiry
				m.leaveBehind(q)
			}
			return
		}
		c := q.first
		if q.vhost.sizeLimits > 0 {
			var steps int
			c, steps = m.nextFitting(q)
			m.steps += steps
			if c == nil {
				return
			}
		}
		q.leave(c)
		m.touchInline(c, &c.meta)
		if !c.hasRoom() {
			continue
		}
		m.deliver(q, c, m.takeReady(q))
		if c.hasRoom() {
			m.steps += q.join(c)
		}
	}
}

// takeReady takes the first ready message of a queue.
func (m *Machine) takeReady(q *queue) ready.Ref { return m.takeFrom(q, q.ready.top()) }

// takeFrom takes the first ready message of a lane.
func (m *Machine) takeFrom(q *queue, lane *ready.List) ready.Ref {
	r := q.ready.pop(&m.queuePool, lane)
	m.taken(q, &r)
	return r
}

// taken updates the counts and the fingerprint after a ready message was removed from its queue.
func (m *Machine) taken(q *queue, r *ready.Ref) {
	q.vhost.ready--
	m.steps += stepsVisit
	m.fingerprint -= readyHash(q, r)
	q.bytes -= q.vhost.sizeOf(r)
	if q.vhost.isPulled(r) {
		q.pulled--
	} else {
		q.bodies -= q.bodyOf(r)
	}
	if q.Slack != nil {
		m.shrinkSlack(q)
	}
	if q.grouped() {
		m.leaveGroup(q, r)
	} else if m.header.Relaxes {
		m.drawReserve(q, r)
	}
	m.touchInline(q, &q.meta)
}

// fly records a delivery of r in the channel's ledger, and returns its tag. c is nil for a get.
func (m *Machine) fly(h *channel, q *queue, c *consumer, r ready.Ref, noAck bool) (tag uint64) {
	m.countDelivery()
	m.countFlight(h.session, noAck)
	rec := ledger.Record{Ref: r, Queue: q.ID}
	if c != nil {
		rec.Consumer = c.Number
	}
	if noAck {
		rec.Flags |= flagNoAck
		m.releaseKey(q, &r) // the client may publish the key again before the delivery is reported as written
	} else {
		q.Unacked++
		q.vhost.unacked++
		q.flying += q.vhost.sizeOf(&r)
	}
	tag = h.flight.Add(&m.tagPool, rec)
	m.fingerprint += flightHash(h, tag, &rec)
	if m.observer != nil {
		m.observer.delivered(h, rec)
	}
	h.LastTag = tag
	if !noAck {
		m.flown(h, q, c, tag)
	}
	m.touchInline(h, &h.meta)
	return tag
}

// assign records a delivery to a consumer, and returns its tag.
func (m *Machine) assign(q *queue, c *consumer, r ready.Ref) (tag uint64) {
	h := c.channel
	tag = m.fly(h, q, c, r, c.NoAck)
	h.session.counters().of(q).delivered(&q.counters, c.NoAck, q.vhost.redelivered(&r))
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

func (m *Machine) deliver(q *queue, c *consumer, r ready.Ref) {
	h := c.channel
	tag := m.assign(q, c, r)
	if e := m.emit(h.session, EffectDelivered, h.Number); e != nil {
		e.Name, e.Tag, e.NoAck, e.Windowed = c.Tag, tag, c.NoAck, c.windowed()
		m.describeTo(e, c, &r)
		if h.session.exact() {
			m.weighDelivery(h.session.transcript, e)
		}
		e.Unsynced = e.Unsynced && !h.session.leavesNoTrace(e)
	}
}

// describeTo is describe for a first or repeated delivery to a consumer.
func (m *Machine) describeTo(e *Effect, c *consumer, r *ready.Ref) {
	m.describe(e, c.queue, r)
	if len(c.Arguments) > 0 {
		m.describeToMover(e, c, r)
	}
	if r.Flags&flagNoted != 0 && c.channel.session.subscriber != nil {
		m.describeExpiry(e, c.queue, r)
	}
}

// describe sets an effect's message: its location, flags and annotations.
func (m *Machine) describe(e *Effect, q *queue, r *ready.Ref) {
	e.Redelivered = q.vhost.redelivered(r)
	m.locate(&e.Content, q.vhost, r)
	if r.Flags&^(flagRedelivered|flagInPieces) != 0 {
		e.Extra = m.extraOf(q, r)
		e.Grouped = q.grouped() // such a queue's messages all have flagNoted
	}
	if m.follows() {
		m.delivers(e, q, r.Number)
	}
	if q.vhost.taps > 0 {
		m.tapDelivery(e, q)
	}
}

func (m *Machine) applyGet(x *entry.Get) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	q, code, text := m.findToUse(h, x.Queue)
	if code == CodeOK && q.stream != nil {
		code, text = CodeNotImplemented, "basic.get not supported by stream queues "+q.vhost.named("queue", q.Name)
	}
	if code != CodeOK {
		m.refuse(h, entry.KindGet, code, text)
		return
	}
	m.use(q)
	if h.OwedGets > 0 {
		m.steps += h.flight.Len() * stepsVisit
		m.returnOwedGets(h, q)
	}
	if tag := h.reget(q); tag != 0 && !x.NoAck && !m.pausesGet(h.session, q) {
		m.sendAgain(h, tag)
		m.got(h, q, tag, &h.flight.Get(tag).Ref, false)
		return
	}
	some := !m.pausesGet(h.session, q) && !q.Paused && m.hasMessageFor(h, q)
	m.wait(q) // the messages after the expired ones may now be deliverable
	if !some {
		h.session.counters().of(q).GotEmpty++
		q.counters.GotEmpty++
		if e := m.emit(h.session, EffectGetEmpty, h.Number); e != nil {
			e.Command = entry.KindGet
		}
		return
	}
	if code, text := m.checkGet(h); code != CodeOK {
		m.refuse(h, entry.KindGet, code, text)
		return
	}
	r := m.takeFor(h, q, x.NoAck)
	m.got(h, q, m.fly(h, q, nil, r, x.NoAck), &r, x.NoAck)
}

func (m *Machine) got(h *channel, q *queue, tag uint64, r *ready.Ref, noAck bool) {
	h.session.counters().of(q).got(&q.counters, noAck, q.vhost.redelivered(r))
	m.tries(q, r.Number)
	if e := m.emit(h.session, EffectGot, h.Number); e != nil {
		e.Command, e.Tag, e.NoAck, e.Messages = entry.KindGet, tag, noAck, uint32(q.ready.len())
		m.describe(e, q, r)
		if h.session.leased() { // for entry.Reinstate
			e.Name = q.Name
		}
		if h.session.exact() {
			m.weighDelivery(h.session.transcript, e)
		}
	}
}
