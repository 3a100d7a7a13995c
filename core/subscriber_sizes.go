package core

import (
	"cmp"
	"math"
	"slices"

	"github.com/understudy-mq/understudy/internal/feature"
)

// An MQTT client discards a message above its size limit. So a shared subscription gives such a message only to a
// member that can take it, or else to one of those with the highest limit.

// packetOverhead covers what a packet adds to its stored message: the packet id, an identifier, the expiry and a trace context.
const packetOverhead = 128

// sizeLimit returns the size of the largest message that a consumer's client takes.
func (c *consumer) sizeLimit() uint64 {
	if u := c.channel.session.subscriber; u != nil {
		byQueue := func(x *subscription, queue string) int { return cmp.Compare(x.Queue, queue) }
		if at, found := slices.BinarySearchFunc(u.byBinding, c.queue.Name, byQueue); found {
			if limit, ok := u.byBinding[at].SizeLimit(); ok {
				return limit
			}
		}
	}
	return math.MaxUint64
}

// nextFitting returns the consumer with credit that gets a queue's first message, or nil if the message must wait for one
// that has none. It also returns the work done in steps.
func (q *queue) nextFitting() (next *consumer, steps int) {
	head := q.ready.Top().Head()
	needed := q.vhost.sizeOf(&head) + packetOverhead
	if q.first == nil || q.first.sizeLimit() >= needed || q.set.SingleActive || !q.vhost.has(feature.FittingMembers) {
		return q.first, 0
	}
	highest := uint64(0)
	for c := range q.consumers.all() {
		if c.available() {
			highest = max(highest, c.sizeLimit())
		}
	}
	for next = q.first; next != nil && next.sizeLimit() < min(needed, highest); {
		next = next.next
	}
	return next, 2 * q.consumers.len() * stepsVisit
}

// reviewFitting serves a queue again after one of its consumers has gone, for which its first message may have waited.
func (q *queue) reviewFitting(cx *context) {
	if q.vhost.sizeLimits > 0 && cx.has(feature.FittingMembers) {
		q.wait(cx)
	}
}
