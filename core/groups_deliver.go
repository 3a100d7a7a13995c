package core

import (
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/grouping"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// feedGroups is feed for a queue with message groups.
func (m *Machine) feedGroups(q *queue) {
	for c := q.nextReceiver(); c != nil; c = q.nextReceiver() {
		to := holderOf(c.channel, c.Number)
		if m.commandSpent() || (c.hasRoom() && !m.expireNext(q, to)) {
			q.leaveBehind(&m.context)
			return
		}
		key, number, some := q.groups.Next(to)
		if !some && c.hasRoom() {
			continue // its messages have expired, so the consumer keeps its turn
		}
		if some && c.shouldHandOver(&m.context, key) {
			q.drainGroup(&m.context, number)
			continue
		}
		q.leave(c)
		m.touchInline(c, &c.meta)
		if !c.hasRoom() {
			continue
		}
		m.deliver(q, c, q.takeNext(&m.context, to, c.NoAck))
		if c.hasRoom() {
			m.steps += q.join(c)
		}
	}
}

// nextReceiver returns the consumer that has the next turn, or nil if the queue has a message for none.
func (q *queue) nextReceiver() *consumer {
	if q.first == nil || q.groups.HasFree() {
		return q.first
	}
	busy := func(number uint32) bool {
		c := q.vhost.consumer[number]
		return c == nil || c.Turn == 0
	}
	return q.vhost.consumer[q.groups.Woken(busy)]
}

// readyFor returns the number of ready messages, or 0 if all of them wait behind their groups and so
// cannot go to a consumer.
func (q *queue) readyFor(c *consumer) int {
	if q.grouped() {
		if _, _, some := q.groups.Next(holderOf(c.channel, c.Number)); !some {
			return 0
		}
	}
	return q.ready.Len()
}

// expireNext removes expired messages until a holder's next one, if any, is live. Each ends its group's
// turn, so that a group with very many delays no other. expireNext returns false if the work budget
// ran out.
func (m *Machine) expireNext(q *queue, to grouping.Holder) bool {
	for {
		key, number, some := q.groups.Next(to)
		if !some || !q.isExpired(&m.context, &ready.Ref{Number: number, Flags: flagNoted}, true) {
			return true
		}
		if !m.mayExpire(q) {
			return false
		}
		m.dueLeft--
		q.storeTurn(&m.context, q.groups.Pass(key))
		r := q.takeNumbered(&m.context, number)
		m.deadLetter(q, &r, annotation.Expired)
	}
}

// takeNext takes a holder's next message, which must exist. A no-ack delivery holds no group, because
// it counts as settled.
func (q *queue) takeNext(cx *context, to grouping.Holder, noAck bool) ready.Ref {
	key, number, _ := q.groups.Next(to)
	if noAck {
		q.storeTurn(cx, q.groups.Pass(key))
	} else {
		q.storeTurn(cx, q.groups.Deliver(key, to, cx.header.Stamp))
	}
	r := q.takeNumbered(cx, number)
	if q.keepsFailing(&r) {
		q.drainGroup(cx, number)
	}
	return r
}

func (q *queue) takeNumbered(cx *context, number uint64) ready.Ref {
	r, _ := q.ready.Take(&cx.queuePool, number)
	q.taken(cx, &r)
	return r
}

// hasMessageFor removes expired messages, and reports whether a get on a channel finds a live one.
func (m *Machine) hasMessageFor(h *channel, q *queue) bool {
	if !q.grouped() {
		return m.expireHead(q)
	}
	live := m.expireNext(q, holderOf(h, 0))
	_, _, some := q.groups.Next(holderOf(h, 0))
	return live && some
}

// takeFor takes the message that hasMessageFor has found.
func (q *queue) takeFor(cx *context, h *channel, noAck bool) ready.Ref {
	if !q.grouped() {
		return q.takeReady(cx)
	}
	return q.takeNext(cx, holderOf(h, 0), noAck)
}
