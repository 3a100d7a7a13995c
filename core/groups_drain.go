package core

import (
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/feature"
)

// With several messages in flight, each settlement refills a busy group at its holder, so the group
// never becomes free by itself. A group that drains delivers nothing until all its deliveries have
// ended. This file has the reasons for which a group drains.

// consumersCompared bounds the search for a consumer that has less work than a group's holder.
const consumersCompared = 8

func (q *queue) drainsGroups() bool {
	return q.set.GroupInFlight > 1 && q.vhost.has(feature.DrainingGroups)
}

// drainGroup lets the group of a message drain, if the group is held and has ready messages.
func (q *queue) drainGroup(cx *context, number uint64) {
	if q.drainsGroups() {
		q.storeTurn(cx, q.groups.Drain(q.groupOf(number)))
	}
}

// followsRequeue reports whether an earlier message of a delivery's group is ready again, or any of the
// group's messages waits for a retry.
func (q *queue) followsRequeue(r *ready.Ref) bool {
	g := q.groups.Info(q.groupOf(r.Number))
	isOvertaken := g.Flying > 0 && g.Waiting > 0 && g.First < r.Number
	return isOvertaken || g.Retries > 0
}

// keepsFailing reports whether a message has used half of its delivery limit. It is then delivered
// alone, because the messages behind it would be requeued with it, and reach the limit too.
func (q *queue) keepsFailing(r *ready.Ref) bool {
	failures := int64(r.Flags >> countShift)
	return failures > 0 && q.deliveryLimit() != none && 2*failures >= q.deliveryLimit()
}

// mustReturn reports whether an owed delivery must be requeued instead of being sent again. A client that
// resumes a session may not know that it has requeued an earlier message of the group.
func (q *queue) mustReturn(cx *context, r *ready.Ref) bool {
	if !q.drainsGroups() {
		return false
	}
	cx.steps += stepsGroup
	endangersOthers := q.keepsFailing(r) && q.groups.Info(q.groupOf(r.Number)).Flying > 1
	return endangersOthers || q.followsRequeue(r)
}

// returnOwedGets requeues a channel's owed gets from a queue, if the next of them must return.
func (m *Machine) returnOwedGets(h *channel, q *queue) {
	if tag := h.reget(q); tag != 0 && !m.fence.Holds() && q.mustReturn(&m.context, &h.flight.Get(tag).Ref) {
		m.requeueWhere(h, closed, func(r *ledger.Record) bool { return r.Consumer == 0 && r.Queue == q.ID && r.Flags&flagOwed != 0 })
	}
}

// shouldHandOver reports whether a consumer holds the group of a key, and should leave it to another
// consumer with room. That one must be idle, or have a full group's messages fewer than the holder keeps.
func (c *consumer) shouldHandOver(cx *context, key uint64) bool {
	q := c.queue
	if !q.drainsGroups() {
		return false
	}
	flying := q.groups.Info(key).Flying
	kept := int(c.InFlight) - flying
	if flying == 0 || kept == 0 {
		return false
	}
	other := q.first
	for range consumersCompared {
		if other == nil || other.Priority < q.first.Priority { // a free group goes to the highest priority
			break
		}
		cx.steps += stepsVisit
		hasLessWork := other.InFlight == 0 || kept-int(other.InFlight) >= q.set.GroupInFlight
		if hasLessWork && other.hasRoom() {
			return true
		}
		other = other.next
	}
	return false
}
