package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/ledger"
)

// The window of consumers that have no prefetch: how much may be on its way to their socket.
const (
	windowMessages = 2000
	windowBytes    = 4 << 20
)

// windowed says that the consumer has no prefetch.
func (c *consumer) windowed() bool { return c.Limit == 0 }

// credit reports whether the consumer may get another delivery.
func (c *consumer) credit() bool {
	if c.channel.exhausted() || c.paused() {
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

// yields says whether the active consumer of a quorum queue that serves one alone gets nothing
// more, since one of a higher priority waits. That one follows as soon as all that this one holds
// is settled, and no message is overtaken.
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

// promote makes another consumer the active one of a queue that serves one alone: of those with the
// highest priority the oldest, claims behind all others.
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

// regainAll is regain for a channel's consumers, when its common limit has room again. It begins
// behind the one that was served last, or that one would be served for ever.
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

// link puts a consumer into the ring behind those of its own priority and of higher ones, and
// returns the steps. It looks for the place from both ends.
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
	c.next = nil
	c.previous = nil
	c.Turn = 0
}
