package core

import (
	"slices"
	"sort"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A claim is a consumer whose connection was lost. When the client consumes from the queue again,
// it adopts the claim: it becomes that consumer, with its deliveries and its position among the
// queue's consumers.

// claimCandidates returns a list that includes a session's consumers of a queue, and charges for a
// search in it. It is the shorter of the queue's and the session's consumers.
func (s *session) claimCandidates(cx *context, q *queue) []*consumer {
	members := q.consumers.len()
	if members > len(s.channels) && cx.has(feature.CheapRemoval) && members > s.consumerCount() {
		var own []*consumer
		for _, h := range s.channels {
			own = append(own, h.consumers...)
		}
		cx.steps += (len(s.channels) + len(own)) * stepsVisit
		return own
	}
	cx.steps += members * stepsVisit
	return q.consumers.live()
}

// claimFor returns the consumer of a lost connection that a new consumer resumes, or nil. If the
// session has several on the queue, it prefers the one with the same tag and channel, then the
// oldest on the same channel, then the oldest.
func (h *channel) claimFor(q *queue, x *entry.Consume, candidates []*consumer) *consumer {
	var best *consumer
	rank := 0
	for _, c := range candidates {
		if !c.Claim || c.Session != h.Session || c.queue != q {
			continue
		}
		is := 1
		switch {
		case len(c.channel.Settled) > 0 && (c.channel != h || x.NoAck):
			continue // a transaction has reserved deliveries, which can be neither moved nor requeued
		case c.channel == h && c.Tag == x.Tag:
			is = 3
		case c.channel == h:
			is = 2
		}
		if is > rank || (is == rank && c.Number < best.Number) {
			best, rank = c, is
		}
	}
	return best
}

// revive reactivates the consumer of a lost connection on the channel, with the settings in row.
func (c *consumer) revive(cx *context, h *channel, row consumerRow) {
	row.Number = c.Number
	row.InFlight = c.InFlight
	row.Turn = c.Turn
	row.Owed = c.Owed
	row.Cursor = 0
	if c.queue.stream != nil && sameOffset(c.Arguments, row.Arguments) {
		row.progress = c.progress
	}
	if c.Exclusive && !row.Exclusive && c.queue.exclusive == c {
		c.queue.exclusive = nil
	}
	from := c.channel
	c.consumerRow = row
	h.tag(c)
	if row.Exclusive {
		c.queue.exclusive = c
	}
	if from != h {
		c.move(cx, from, h)
	}
	h.allow(cx.header.timeoutOf(c.queue, c)) // the timeout also covers deliveries that are not resent
	if cx.has(feature.ReleasingTimeouts) {   // older levels may store and hash the new timeout only with the channel's next change
		cx.touch(h)
	}
	cx.touch(c)
}

// move transfers a consumer to another channel. Its deliveries get new tags there, and must be sent
// again.
func (c *consumer) move(cx *context, from, to *channel) {
	cx.steps += from.flight.Len()*stepsVisit + len(from.Runs)
	from.consumers = without(from.consumers, c)
	to.consumers = slices.Insert(to.consumers, searchConsumer(to.consumers, c.Number), c)
	c.channel = to
	for tag := from.flight.Next(1); tag != 0; tag = from.flight.Next(tag + 1) {
		if from.flight.Get(tag).Consumer == c.Number { // claimFor has checked that no transaction has reserved the delivery
			c.moveOne(cx, from, to, tag)
		}
	}
	cx.touch(from)
	cx.touch(to)
	from.regainAll(cx)
}

func (c *consumer) moveOne(cx *context, from, to *channel, tag uint64) {
	cx.steps += stepsDelivery
	r, _ := from.flight.Take(&cx.tagPool, tag)
	cx.fingerprint -= flightHash(from, tag, &r)
	from.InFlight--
	if r.Flags&flagOwed != 0 {
		from.Owed--
		c.Owed--
	}
	r.Flags |= flagOwed | flagAgain | flagRedelivered
	to.session.excuse(cx)
	if len(to.Runs) == 0 {
		to.beginRun(to.LastTag+1, cx.header.Stamp)
	}
	at := to.flight.Add(&cx.tagPool, r)
	cx.fingerprint += flightHash(to, at, &r)
	to.LastTag = at
	to.setRun(at, run{Stamp: cx.header.Stamp}) // epoch 0: not yet sent on any connection
	to.Resumed = true
	to.InFlight++
	to.owe(cx, &r)
}

// adopt assigns a new consumer the owed deliveries from its queue that have no consumer. They are
// sent again within its prefetch. A no-ack consumer's deliveries are requeued instead.
func (m *Machine) adopt(c *consumer) {
	h := c.channel
	if !h.Resumed || h.session.Adopt == 0 {
		return
	}
	if c.NoAck {
		m.requeueWhere(h, closed, func(r *ledger.Record) bool { return r.Consumer == c.Number })
		return
	}
	q := c.queue
	isOrphan := func(r *ledger.Record) bool {
		return r.Flags&flagOwed != 0 && r.Queue == q.ID && r.Consumer != 0 && h.holder(r) == nil
	}
	if q.grouped() {
		isOrphan = c.inWholeGroups(&m.context, isOrphan)
	}
	m.steps += h.flight.Len() * stepsVisit
	for tag := h.flight.Next(1); tag != 0; tag = h.flight.Next(tag + 1) {
		r := h.flight.Get(tag)
		if !isOrphan(r) {
			continue
		}
		m.fingerprint -= flightHash(h, tag, r)
		m.steps += stepsMark
		h.flight.Assign(tag, c.Number)
		m.fingerprint += flightHash(h, tag, r)
		c.InFlight++
		c.Owed++
		if q.grouped() {
			q.releaseGroup(&m.context, &r.Ref)
			q.holdGroup(&m.context, h, r)
		}
	}
	m.touch(h)
	m.touch(c)
}

// awaitResend defers a consumer's redeliveries to the end of the command, so that a settlement in
// progress does not cover a delivery that was just resent.
func (c *consumer) awaitResend(cx *context) {
	if !c.owing {
		c.owing = true
		cx.owing = append(cx.owing, c)
	}
}

func (m *Machine) resendAll() {
	for i := 0; i < len(m.owing); i++ { // a delivery that returns to its group can extend the list
		c := m.owing[i]
		c.owing = false
		if c.gone || c.Claim || c.channel.Dead || m.fence.Holds() {
			continue
		}
		m.resend(c)
		if c.Owed == 0 {
			c.regain(&m.context)
		}
	}
	clear(m.owing)
	m.owing = m.owing[:0]
}

// resend sends a consumer its owed deliveries again, within its credit.
func (m *Machine) resend(c *consumer) {
	h := c.channel
	for c.Owed > 0 && c.credit() {
		if m.commandSpent() {
			c.queue.leaveBehind(&m.context)
			return
		}
		tag := h.flight.Next(c.Cursor + 1)
		for tag != 0 && !owedTo(c, h.flight.Get(tag)) {
			m.steps += stepsVisit
			tag = h.flight.Next(tag + 1)
		}
		if tag == 0 {
			break // the remaining ones are reserved by a transaction
		}
		c.Cursor = tag
		if c.queue.mustReturn(&m.context, &h.flight.Get(tag).Ref) {
			m.giveBack(h, tag, entry.Released)
		} else {
			m.resendOne(c, tag)
		}
	}
}

func owedTo(c *consumer, r *ledger.Record) bool {
	return r.Consumer == c.Number && r.Flags&(flagOwed|flagGathered) == flagOwed
}

func (m *Machine) resendOne(c *consumer, tag uint64) {
	h := c.channel
	h.give()
	m.sendAgain(h, tag)
	r := h.flight.Get(tag)
	if c.windowed() {
		c.Unwritten++
		c.UnwrittenBytes += uint64(r.Size)
		h.Resent = append(h.Resent, resent{Tag: tag, After: h.LastTag})
		if h.resentTimes != nil {
			h.resentTimes[tag]++
		}
	}
	m.tries(c.queue, r.Number)
	if e := h.session.emit(&m.context, EffectDelivered, h.Number); e != nil {
		e.Name = c.Tag
		e.Tag = tag
		e.Windowed = c.windowed()
		e.Resent = !h.session.exact() || h.tunnelsLink() // AMQP 0-9-1 has no use for it, and older levels do not store it
		m.describeTo(e, c, &r.Ref)
		if h.session.exact() {
			m.weighDelivery(h.session.transcript, e)
		}
	}
}

// giveBackOwed requeues the deliveries that were yet to be resent to a cancelled consumer.
func (m *Machine) giveBackOwed(c *consumer) {
	if c.Owed > 0 {
		m.requeueWhere(c.channel, closed, func(r *ledger.Record) bool { return owedTo(c, r) })
	}
}

// sendAgain records that a delivery is resent on the session's current connection.
func (m *Machine) sendAgain(h *channel, tag uint64) {
	if m.observer != nil {
		m.observer.flight(IncidentDelivered, h, *h.flight.Get(tag), "delivered again to its resumed session")
	}
	h.mark(&m.context, tag, flagRedelivered, flagOwed)
	r := h.flight.Get(tag)
	h.owedOne(&m.context, r)
	m.countDelivery()
	m.steps += (len(h.Runs) - h.runOf(tag)) / pointersMoved
	h.session.excuse(&m.context)
	h.setRun(tag, run{Stamp: m.header.Stamp, Epoch: h.session.Epoch})
	h.allow(m.header.timeoutOf(h.session.vhost.queueByID(r.Queue), h.holder(r)))
	m.counts.Redelivered++
}

// askAgain resends a channel's unsettled deliveries to their consumers. The deliveries of cancelled
// consumers are left unchanged.
func (h *channel) askAgain(cx *context) {
	h.Resumed = true
	cx.touch(h)
	cx.steps += h.flight.Len() * stepsVisit
	for _, c := range h.consumers {
		c.queue.leave(c)
		c.Cursor = 0
		cx.touch(c)
	}
	for tag := h.flight.Next(1); tag != 0; tag = h.flight.Next(tag + 1) {
		r := h.flight.Get(tag)
		if r.Flags&(flagNoAck|flagGathered|flagOwed) != 0 || (r.Consumer != 0 && h.holder(r) == nil) {
			continue
		}
		if r.Flags&flagAgain == 0 && tag > h.Written {
			h.unwritten(cx, r)
		}
		h.owe(cx, r)
		h.mark(cx, tag, flagOwed|flagAgain|flagRedelivered, 0)
	}
	h.regainAll(cx)
}

// reget returns the tag of the channel's first basic.get delivery from q that must be resent, or 0.
func (h *channel) reget(q *queue) uint64 {
	if h.OwedGets == 0 {
		return 0
	}
	for tag := h.flight.Next(1); tag != 0; tag = h.flight.Next(tag + 1) {
		if r := h.flight.Get(tag); r.Consumer == 0 && r.Queue == q.ID && r.Flags&(flagOwed|flagGathered) == flagOwed {
			return tag
		}
	}
	return 0
}

// restartRuns sets the time of all deliveries in flight to stamp, which restarts their timeouts.
func (h *channel) restartRuns(stamp int64) {
	runs := h.Runs[:0]
	for i, r := range h.Runs {
		end := h.LastTag + 1
		if i+1 < len(h.Runs) {
			end = h.Runs[i+1].Tag
		}
		if next := h.flight.Next(r.Tag); next == 0 || next >= end {
			r.Epoch = 0 // all deliveries of the run are settled
		}
		r.Stamp = stamp
		if n := len(runs); r.Tag < end && (n == 0 || runs[n-1].Epoch != r.Epoch) {
			runs = append(runs, r)
		}
	}
	h.Runs = append(runs, run{Tag: h.LastTag + 1, Stamp: stamp, Epoch: h.session.Epoch})
}

// deriveEpochs attributes the deliveries of a channel that was never parked to the session's current epoch.
// Its row stores no epochs, so replicas would otherwise differ by when they loaded or imported the row.
func (h *channel) deriveEpochs() {
	if h.Resumed {
		return
	}
	for i := range h.Runs {
		h.Runs[i].Epoch = h.session.Epoch
	}
}

// runOf finds the range of deliveries with a shared timestamp that contains a tag.
func (h *channel) runOf(tag uint64) int {
	return max(sort.Search(len(h.Runs), func(i int) bool { return h.Runs[i].Tag > tag })-1, 0)
}

// sentUnder returns the epoch of the attachment on which a delivery, even a settled one, was last
// sent. It returns 0 if that is no longer known, or it was never sent.
func (h *channel) sentUnder(tag uint64) uint64 {
	if len(h.Runs) == 0 {
		return 0
	}
	return h.Runs[h.runOf(tag)].Epoch
}

// setRun gives one delivery the time and epoch of x. If necessary, it splits the range of
// deliveries that shared a timestamp with it.
func (h *channel) setRun(tag uint64, x run) {
	x.Tag = tag
	at := h.runOf(tag)
	old := h.Runs[at]
	if old.Epoch == x.Epoch && x.Stamp-old.Stamp < runMillis {
		return
	}
	rest := old
	rest.Tag = tag + 1
	ends := at+1 < len(h.Runs) && h.Runs[at+1].Tag == tag+1
	if !ends {
		h.Runs = slices.Insert(h.Runs, at+1, rest)
	}
	joins := at > 0 && h.Runs[at-1].Epoch == x.Epoch && x.Stamp-h.Runs[at-1].Stamp < runMillis
	switch {
	case old.Tag != tag:
		h.Runs = slices.Insert(h.Runs, at+1, x)
	case joins:
		h.Runs = slices.Delete(h.Runs, at, at+1)
	default:
		h.Runs[at] = x
	}
}
