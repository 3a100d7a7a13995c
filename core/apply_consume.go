package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// The window of consumers that have no prefetch: how much may be on its way to their socket.
const (
	windowMessages = 2000
	windowBytes    = 4 << 20
)

// Flags of a ready.Ref. The bits from priorityShift on are its lane, those from countShift on the number of failed
// deliveries.
const (
	flagRedelivered = 1 << iota
	flagFragmented  // content has parts: vhost.contents
	flagNoAck       // of a delivery: it is settled when written
	flagNoted       // the queue has a note on it: queue.notes
	flagSideData    // something lies beside the message: beside.go
	flagGathered    // of a delivery: a transaction has its settlement
	flagOwed        // of a delivery: it is to be sent again
	flagAgain       // of a delivery: channel.Written does not cover it, for it was sent again or on an earlier attachment
	priorityShift   = 8
	countShift      = 16
	countOne        = 1 << countShift
)

func (v *vhost) consumerByNumber(number uint32) *consumer {
	if c := v.lastConsumer; c != nil && c.Number == number {
		return c
	}
	c := v.consumer[number]
	if c != nil {
		v.lastConsumer = c
	}
	return c
}

func (m *Machine) applyConsume(x *entry.Consume) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	q, claim, code, text := m.validateConsume(h, x)
	if code != CodeOK {
		m.refuse(h, entry.KindConsume, code, text)
		return
	}
	c := m.newConsumer(h, q, claim, x)
	m.touch(q)
	m.touch(c)
	m.replyNamed(h, entry.KindConsume, x.NoWait, x.Tag, 0, 0)
	m.adopt(c)
	served := q.Active
	if active := q.vhost.consumer[q.Active]; active != nil && m.yields(active) {
		q.leave(active)
		m.touch(active)
	}
	if q.Active == served { // else it has been told
		m.tellActive(c)
	}
	m.regain(c)
	if q.stream != nil {
		m.beginReading(c)
	}
}

// validateConsume answers the queue of a new consumer and the claim that it adopts, which may be nil, or its refusal.
func (m *Machine) validateConsume(h *channel, x *entry.Consume) (q *queue, claim *consumer, code Code, text string) {
	if h.byTag[x.Tag] != nil {
		return nil, nil, CodeNotAllowed, fmt.Sprintf("attempt to reuse consumer tag '%s'", x.Tag)
	}
	if q, code, text = h.find(x.Queue); code != CodeOK {
		return nil, nil, code, text
	}
	others := len(q.consumers)
	if h.session.Adopt != 0 || h.session.named() && q.stream != nil {
		m.steps += others * stepsVisit
	}
	if claim = h.claimFor(q, x); claim != nil {
		others--
	}
	if code, text = checkConsumer(q, x.Arguments); code != CodeOK {
		return nil, nil, code, text
	}
	if code, text = q.checkStreamArguments(x.Arguments); code != CodeOK {
		return nil, nil, code, text
	}
	if q.stream != nil {
		if code, text = q.checkReader(h, x); code != CodeOK {
			return nil, nil, code, text
		}
	}
	if q.exclusive != nil && q.exclusive != claim || m.alone(q, x) && (others > 0 || q.set.singleActive) {
		return nil, nil, CodeAccessRefused, q.vhost.named("queue", q.Name) + " in exclusive use"
	}
	code, text = m.checkConsumers(h)
	return q, claim, code, text
}

// alone says whether a new consumer is to be the queue's only one. Quorum queues and streams take no notice of the wish.
func (m *Machine) alone(q *queue, x *entry.Consume) bool {
	return x.Exclusive && !(q.set.quorum && m.header.Level >= 2) && q.stream == nil
}

// newConsumer makes a consumer, or of claim what it is now.
func (m *Machine) newConsumer(h *channel, q *queue, claim *consumer, x *entry.Consume) *consumer {
	v := h.session.vhost
	row := consumerRow{Vhost: v.Vhost, Queue: q.ID, Session: h.Session, Channel: h.Number, Tag: x.Tag, NoAck: x.NoAck,
		Exclusive: m.alone(q, x), Timeout: none, Limit: h.Prefetch, Arguments: clone(x.Arguments)}
	if x.NoAck {
		row.Limit = 0
	}
	row.Priority, _ = argumentInteger(x.Arguments, argumentPriority)
	if limit, ok := argumentInteger(x.Arguments, argumentTimeout); ok {
		row.Timeout = limit
	}
	if claim != nil {
		m.revive(claim, h, row)
		return claim
	}
	v.Consumers++
	m.touch(v)
	row.Number = v.Consumers
	c := &consumer{consumerRow: row}
	m.linkConsumer(c, q, h)
	if q.set.singleActive && q.Active == 0 {
		q.Active = c.Number
	}
	return c
}

func (m *Machine) linkConsumer(c *consumer, q *queue, h *channel) {
	c.queue, c.channel = q, h
	q.vhost.consumer[c.Number] = c
	q.consumers = append(q.consumers, c)
	h.consumers = append(h.consumers, c)
	h.tag(c)
	m.steps += stepsObject
	if c.Exclusive {
		q.exclusive = c
	}
}

// tag has the channel find a consumer by its tag; a claim has none as long as nobody adopts it.
func (h *channel) tag(c *consumer) {
	if c.Claim {
		return
	}
	if h.byTag == nil {
		h.byTag = map[string]*consumer{}
	}
	h.byTag[c.Tag] = c
}

func (m *Machine) applyCancel(x *entry.Cancel) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	c := h.byTag[x.Tag]
	if c != nil {
		m.removeConsumer(c)
		m.unlistConsumer(c)
		m.giveBackOwed(c)
	}
	m.replyNamed(h, entry.KindCancel, x.NoWait, x.Tag, 0, 0)
	if c != nil {
		m.autoDelete(c.queue)
	}
}

// windowed says that the consumer has no prefetch.
func (c *consumer) windowed() bool { return c.Limit == 0 }

// credit says whether the consumer may get one more delivery.
func (c *consumer) credit() bool {
	if c.channel.exhausted() {
		return false
	}
	if c.windowed() {
		if c.Unwritten >= windowMessages || c.UnwrittenBytes >= windowBytes {
			return false
		}
	} else if c.InFlight-c.Owed >= c.Limit {
		return false
	}
	return c.NoAck || c.channel.Limit == 0 || c.channel.InFlight-c.channel.Owed < c.channel.Limit
}

// yields says whether the active consumer of a quorum queue that serves one alone gets nothing more, since one of a higher priority waits.
// That one follows as soon as all that this one holds is settled, and no message is overtaken.
func (m *Machine) yields(c *consumer) bool {
	q := c.queue
	if !q.set.singleActive || !q.set.quorum || m.header.Level < 2 || q.Active != c.Number {
		return false
	}
	if m.steps += len(q.consumers); !q.outranks(c) {
		return false
	}
	if c.InFlight == 0 {
		m.promote(q)
	}
	return true
}

// outranks says whether the queue has a consumer of a higher priority than c.
func (q *queue) outranks(c *consumer) bool {
	return slices.ContainsFunc(q.consumers, func(x *consumer) bool { return !x.Claim && x.Priority > c.Priority })
}

// promote makes another consumer the active one of a queue that serves one alone: of those with the highest priority the
// oldest, claims behind all others.
func (m *Machine) promote(q *queue) {
	former := q.vhost.consumer[q.Active]
	q.Active = 0
	m.steps += len(q.consumers)
	var next *consumer
	for _, c := range q.consumers {
		if next == nil || next.Claim && !c.Claim || next.Claim == c.Claim && c.Priority > next.Priority {
			next = c
		}
	}
	if next == nil {
		return
	}
	if q.Active = next.Number; next != former {
		if former != nil {
			m.tellActive(former)
		}
		m.tellActive(next)
	}
	m.regain(next)
}

// regain gives a consumer that has credit again its place in the service ring.
func (m *Machine) regain(c *consumer) {
	if c.Turn != 0 || c.Claim || !c.credit() {
		return
	}
	if c.Owed > 0 {
		m.awaitResend(c)
		return
	}
	if c.queue.set.singleActive && c.queue.Active != c.Number || m.yields(c) {
		return
	}
	m.steps += c.queue.join(c)
	m.touch(c)
	m.touch(c.queue)
	m.wait(c.queue)
}

// regainAll is regain for a channel's consumers, when its common limit has room again. It begins behind the one that was
// served last, or that one would be served for ever.
func (m *Machine) regainAll(h *channel) {
	n := len(h.consumers)
	m.steps += n * stepsVisit
	at, found := slices.BinarySearchFunc(h.consumers, h.Served, func(c *consumer, n uint32) int { return compare(c.Number, n) })
	if found {
		at++
	}
	for i := range n {
		m.regain(h.consumers[(at+i)%n])
	}
}

// renew gives back window for a delivery that was written, or settled before it was.
func (m *Machine) renew(c *consumer, r *ledger.Record) {
	c.Unwritten--
	c.UnwrittenBytes -= uint64(r.Size)
	m.touch(c)
	m.regain(c)
}

// join puts a consumer at the end of the service ring, and returns the steps.
func (q *queue) join(c *consumer) (steps int) {
	q.Turns++
	c.Turn = q.Turns
	return q.link(c)
}

// link puts a consumer into the ring behind those of its own priority and of higher ones, and returns
// the steps. It looks for the place from both ends.
func (q *queue) link(c *consumer) (steps int) {
	before := q.last
	for ahead := q.first; before != nil && before.Priority < c.Priority; before, ahead = before.previous, ahead.next {
		if steps += stepsVisit; ahead.Priority < c.Priority {
			before = ahead.previous
			break
		}
	}
	c.previous = before
	if before == nil {
		c.next = q.first
		q.first = c
	} else {
		c.next = before.next
		before.next = c
	}
	if c.next == nil {
		q.last = c
	} else {
		c.next.previous = c
	}
	return steps
}

// leave takes a consumer out of the service ring.
func (q *queue) leave(c *consumer) {
	if c.Turn == 0 {
		return
	}
	if c.previous == nil {
		q.first = c.next
	} else {
		c.previous.next = c.next
	}
	if c.next == nil {
		q.last = c.previous
	} else {
		c.next.previous = c.previous
	}
	c.next, c.previous, c.Turn = nil, nil, 0
}

// wait has a queue served at the end of the command, if there is anything to hand out and anyone to take it.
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

// serve does for the waiting queues what the command has left to do: messages go to consumers with credit, and then those
// that there is no room or time for go.
func (m *Machine) serve() {
	if len(m.owing) > 0 {
		m.resendAll()
	}
	for i := 0; i < len(m.waiting); i++ {
		q := m.waiting[i]
		q.waiting = false
		m.feed(q)
		if q.trims {
			m.trim(q)
			m.feed(q) // where it had stopped at an expired message for want of budget, and that is gone now
		}
		m.expire(q)
	}
	clear(m.waiting)
	m.waiting = m.waiting[:0]
}

// feed hands ready messages to consumers with credit, one each in turn.
func (m *Machine) feed(q *queue) {
	if m.fence.Holds() || q.Paused || q.vhost.tearingDown() {
		return
	}
	for q.first != nil && q.ready.len() > 0 {
		if m.commandSpent() {
			m.leaveBehind(q)
			return
		}
		if q.notes.Len() > 0 && !m.expireHead(q) {
			return
		}
		c := q.first
		q.leave(c)
		m.touch(c)
		if !c.credit() {
			continue
		}
		m.deliver(q, c)
		if c.credit() {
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

// taken counts a message out that was ready.
func (m *Machine) taken(q *queue, r *ready.Ref) {
	q.vhost.ready--
	m.steps += stepsVisit
	m.fingerprint -= readyHash(q, r)
	q.bytes -= q.vhost.sizeOf(r)
	if q.set.maxBytes != none {
		q.bodies -= q.bodyOf(r)
	}
	m.touch(q)
}

// fly enters a delivery of r into the channel's ledger. c is nil for a get.
func (m *Machine) fly(h *channel, q *queue, c *consumer, r ready.Ref, noAck bool) (tag uint64) {
	m.countDelivery()
	rec := ledger.Record{Ref: r, Queue: q.ID}
	if c != nil {
		rec.Consumer = c.Number
	}
	if noAck {
		rec.Flags |= flagNoAck
	} else {
		q.Unacked++
		q.vhost.unacked++
		q.flying += q.vhost.sizeOf(&r)
	}
	tag = h.flight.Add(&m.tagPool, rec)
	m.fingerprint += flightHash(h, tag, &rec)
	h.LastTag = tag
	if !noAck {
		m.flown(h, q, c, tag)
	}
	m.touch(h)
	return tag
}

func (m *Machine) deliver(q *queue, c *consumer) {
	r := m.takeReady(q)
	h := c.channel
	tag := m.fly(h, q, c, r, c.NoAck)
	h.session.counters().delivered(&q.counters, c.NoAck, r.Flags&flagRedelivered != 0)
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
	if e := m.emit(h.session, EffectDelivered, h.Number); e != nil {
		e.Name, e.Tag, e.NoAck, e.Windowed = c.Tag, tag, c.NoAck, c.windowed()
		m.describe(e, q, &r)
	}
}

// describe fills in which message an effect is about.
func (m *Machine) describe(e *Effect, q *queue, r *ready.Ref) {
	e.Redelivered = r.Flags&flagRedelivered != 0
	m.locate(&e.Content, q.vhost, r)
	if r.Flags&^(flagRedelivered|flagFragmented) != 0 {
		e.Extra = m.extraOf(q, r)
	}
	if m.follows() {
		m.delivers(e, q, r.Number)
	}
}

func (m *Machine) applyGet(x *entry.Get) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	q, code, text := h.find(x.Queue)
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
	}
	if tag := h.reget(q); tag != 0 && !x.NoAck && !m.fence.Holds() {
		m.sendAgain(h, tag)
		m.got(h, q, tag, &h.flight.Get(tag).Ref, false)
		return
	}
	some := !m.fence.Holds() && !q.Paused && m.expireHead(q)
	m.wait(q) // for what was behind the expired ones
	if !some {
		h.session.counters().GotEmpty++
		q.counters.GotEmpty++
		if e := m.emit(h.session, EffectGetEmpty, h.Number); e != nil {
			e.Command = entry.KindGet
		}
		return
	}
	r := m.takeReady(q)
	m.got(h, q, m.fly(h, q, nil, r, x.NoAck), &r, x.NoAck)
}

func (m *Machine) got(h *channel, q *queue, tag uint64, r *ready.Ref, noAck bool) {
	h.session.counters().got(&q.counters, noAck, r.Flags&flagRedelivered != 0)
	m.tries(q, r.Number)
	if e := m.emit(h.session, EffectGot, h.Number); e != nil {
		e.Command, e.Tag, e.NoAck, e.Messages = entry.KindGet, tag, noAck, uint32(q.ready.len())
		m.describe(e, q, r)
	}
}
