package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A consumer without a prefetch has a window instead: these limits on the deliveries not yet
// written to its socket.
const (
	windowMessages = 2000
	windowBytes    = 4 << 20
)

// windowed reports whether the consumer has no prefetch limit.
func (c *consumer) windowed() bool { return c.Limit == 0 }

// credit reports whether the consumer may get another delivery.
func (c *consumer) credit() bool { return !c.suspended() && c.hasRoom() }

// hasRoom is credit for a consumer that is not suspended, such as one in its queue's round-robin order.
func (c *consumer) hasRoom() bool {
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

// yields reports whether a quorum queue's single active consumer must get no more deliveries,
// because one with a higher priority waits. To keep the order, that one becomes active only when c
// has settled all its deliveries.
func (c *consumer) yields(cx *context) bool {
	q := c.queue
	if !q.set.SingleActive || !q.set.Quorum || !cx.has(feature.ActiveConsumerYields) || q.Active != c.Number {
		return false
	}
	cx.steps += q.consumers.len()
	if !q.outranks(c) {
		return false
	}
	if c.InFlight == 0 {
		q.promote(cx)
	}
	return true
}

// reviewActive lets a queue's single active consumer give way to one that has begun or resumed.
func (q *queue) reviewActive(cx *context) {
	switch active := q.vhost.consumer[q.Active]; {
	case active == nil:
	case active.suspended():
		q.promote(cx)
	case active.yields(cx):
		q.leave(active)
		cx.touch(active)
	}
}

// available reports whether a consumer's client is connected, and has not timed out.
func (c *consumer) available() bool { return !c.Claim && !c.suspended() }

// outranks reports whether the queue has an available consumer of a higher priority than c.
func (q *queue) outranks(c *consumer) bool {
	return q.consumers.has(func(x *consumer) bool { return x.available() && x.Priority > c.Priority })
}

// promote chooses a queue's single active consumer: the oldest of the highest priority. One whose
// connection was lost is chosen only if no consumer is connected.
func (q *queue) promote(cx *context) {
	former := q.vhost.consumer[q.Active]
	q.Active = 0
	cx.steps += q.consumers.len()
	var next *consumer
	for c := range q.consumers.all() {
		if next == nil || c.preferredTo(next) {
			next = c
		}
	}
	if next == nil {
		return
	}
	if q.Active = next.Number; next != former {
		if former != nil {
			former.tellActive(cx)
		}
		next.tellActive(cx)
	}
	next.regain(cx)
}

// preferredTo reports whether c is a better single active consumer than other: it is connected and
// other is not, or else only other is suspended, or else its priority is higher.
func (c *consumer) preferredTo(other *consumer) bool {
	if c.Claim != other.Claim {
		return other.Claim
	}
	if c.suspended() != other.suspended() {
		return other.suspended()
	}
	return c.Priority > other.Priority
}

// regain puts a consumer that has credit again back into its queue's round-robin order.
func (c *consumer) regain(cx *context) {
	if c.Turn != 0 || c.Claim || !c.credit() {
		return
	}
	if c.Owed > 0 {
		c.awaitResend(cx)
		return
	}
	if (c.queue.set.SingleActive && c.queue.Active != c.Number) || c.yields(cx) {
		return
	}
	cx.steps += c.queue.join(c)
	if c.queue.grouped() {
		c.queue.groups.Wake(holderOf(c.channel, c.Number))
	}
	cx.touch(c)
	cx.touch(c.queue)
	c.queue.wait(cx)
}

// regainAll lets a channel's consumers receive messages again when its global prefetch has room. It
// starts after the consumer that was served last, which would otherwise starve the others.
func (h *channel) regainAll(cx *context) {
	n := len(h.consumers)
	cx.steps += n * stepsVisit
	at, found := slices.BinarySearchFunc(h.consumers, h.Served, func(c *consumer, n uint32) int { return cmp.Compare(c.Number, n) })
	if found {
		at++
	}
	for i := range n {
		h.consumers[(at+i)%n].regain(cx)
	}
}

// renew stops counting a delivery against its consumer's limit of unwritten deliveries, once it is
// written to the socket or settled.
func (c *consumer) renew(cx *context, r *ledger.Record) {
	c.Unwritten--
	c.UnwrittenBytes -= uint64(r.Size)
	cx.touch(c)
	c.regain(cx)
}

// join puts a consumer at the end of the queue's round-robin order, and returns the work done in
// steps.
func (q *queue) join(c *consumer) (steps int) {
	q.Turns++
	c.Turn = q.Turns
	return q.link(c)
}

// link inserts a consumer into the queue's round-robin order after those of equal or higher
// priority, searching from both ends. It returns the work done in steps.
func (q *queue) link(c *consumer) (steps int) {
	before := q.last
	for ahead := q.first; before != nil && before.Priority < c.Priority; before, ahead = before.previous, ahead.next {
		steps += stepsVisit
		if ahead.Priority < c.Priority {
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

// leave takes a consumer out of the queue's round-robin order.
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
