package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/feature"
)

// wait schedules a queue to be served at the end of the command, if it has ready messages and
// either a consumer with credit or a length limit to enforce.
func (q *queue) wait(cx *context) {
	if (q.first != nil || q.trims) && q.ready.Len() > 0 {
		q.await(cx)
	}
}

func (q *queue) await(cx *context) {
	if !q.waiting {
		q.waiting = true
		cx.waiting = append(cx.waiting, q)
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
	for q.first != nil && q.ready.Len() > 0 {
		if m.commandSpent() {
			q.leaveBehind(&m.context)
			return
		}
		if q.notes.Len() > 0 && !m.expireHead(q) {
			if q.lettersPaused() && q.ready.Len() > 0 { // the timer of a paused queue ignores expiry
				q.leaveBehind(&m.context)
			}
			return
		}
		c := q.first
		if q.vhost.sizeLimits > 0 {
			var steps int
			c, steps = q.nextFitting()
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
		m.deliver(q, c, q.takeReady(&m.context))
		if c.hasRoom() {
			m.steps += q.join(c)
		}
	}
}

func (m *Machine) deliver(q *queue, c *consumer, r ready.Ref) {
	h := c.channel
	tag := m.assign(q, c, r)
	if e := h.session.emit(&m.context, EffectDelivered, h.Number); e != nil {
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
		c.describeToMover(&m.context, e, r)
	}
	if r.Flags&flagNoted != 0 && c.channel.session.subscriber != nil {
		c.queue.describeExpiry(e, r)
	}
}

// describe sets an effect's message: its location, flags and annotations.
func (m *Machine) describe(e *Effect, q *queue, r *ready.Ref) {
	e.Redelivered = q.vhost.redelivered(r)
	m.locate(&e.Content, q.vhost, r)
	if r.Flags&^(flagRedelivered|flagInPieces) != 0 {
		e.Extra = q.extraOf(r)
		e.Grouped = q.grouped() // such a queue's messages all have flagNoted
	}
	if m.follows() {
		q.delivers(&m.context, e, r.Number)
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
	} else if code == CodeOK && q.set.Quorum && q.Active != 0 && m.has(feature.OrderedGets) { // it would overtake the active consumer
		code, text = CodeResourceLocked, "cannot obtain access to locked "+q.vhost.named("queue", q.Name)+
			". basic.get operations are not supported by quorum queues with single active consumer"
	}
	if code != CodeOK {
		m.refuse(h, entry.KindGet, code, text)
		return
	}
	q.use(&m.context)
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
	q.wait(&m.context) // the messages after the expired ones may now be deliverable
	if !some {
		countersOfKind(h.session.counters(), q).GotEmpty++
		q.counters.GotEmpty++
		if e := h.session.emit(&m.context, EffectGetEmpty, h.Number); e != nil {
			e.Command = entry.KindGet
		}
		return
	}
	if code, text := h.checkGet(&m.context); code != CodeOK {
		m.refuse(h, entry.KindGet, code, text)
		return
	}
	r := q.takeFor(&m.context, h, x.NoAck)
	m.got(h, q, m.fly(h, q, nil, r, x.NoAck), &r, x.NoAck)
}

func (m *Machine) got(h *channel, q *queue, tag uint64, r *ready.Ref, noAck bool) {
	countersOfKind(h.session.counters(), q).CountGet(&q.counters, noAck, q.vhost.redelivered(r))
	m.tries(q, r.Number)
	if e := h.session.emit(&m.context, EffectGot, h.Number); e != nil {
		e.Command, e.Tag, e.NoAck, e.Messages = entry.KindGet, tag, noAck, uint32(q.ready.Len())
		m.describe(e, q, r)
		if h.session.leased() { // for entry.Reinstate
			e.Name = q.Name
		}
		if h.session.exact() {
			m.weighDelivery(h.session.transcript, e)
		}
	}
}

// leaveBehind defers a queue's remaining deliveries to a Tick.
func (q *queue) leaveBehind(cx *context) {
	q.Behind = true
	cx.touch(q)
}

// catchUp makes the deliveries that earlier commands deferred because their work budget was spent.
func (q *queue) catchUp(cx *context) {
	q.Behind = false
	cx.touch(q)
	cx.steps += q.consumers.len() * stepsVisit
	for c := range q.consumers.all() {
		if c.Owed > 0 {
			c.awaitResend(cx)
		}
	}
	q.await(cx)
}
