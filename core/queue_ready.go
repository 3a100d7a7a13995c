package core

import (
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// A message enters and leaves the ready messages of a queue here, so that its sums and the fingerprint follow.

// enqueue adds a new or requeued message to the ready messages of a queue.
func (q *queue) enqueue(cx *context, r ready.Ref) {
	if invariant.Enabled {
		invariant.Check(!q.gone && r.Number != 0, "a message enters a deleted queue, or has no number")
	}
	q.ready.Push(&cx.queuePool, r)
	q.vhost.ready++
	cx.steps += stepsCopy
	cx.fingerprint += readyHash(q, &r)
	size := q.vhost.sizeOf(&r)
	q.bytes += size
	q.vhost.sizes.AddQueued(size)
	if q.vhost.isPulled(&r) {
		q.pulled++
	} else {
		q.bodies += q.bodyOf(&r)
	}
	if q.grouped() {
		q.enterGroup(cx, &r)
	}
	cx.touchInline(q, &q.meta)
	q.wait(cx)
}

// takeReady takes the first ready message of a queue.
func (q *queue) takeReady(cx *context) ready.Ref { return q.takeFrom(cx, q.ready.Top()) }

// takeFrom takes the first ready message of a lane.
func (q *queue) takeFrom(cx *context, lane *ready.List) ready.Ref {
	r := q.ready.Pop(&cx.queuePool, lane)
	q.taken(cx, &r)
	return r
}

// taken updates the counts and the fingerprint after a ready message was removed from its queue.
func (q *queue) taken(cx *context, r *ready.Ref) {
	if invariant.Enabled {
		invariant.Check(q.vhost.ready > 0 && q.bytes >= q.vhost.sizeOf(r), "a ready message was not counted")
	}
	q.vhost.ready--
	cx.steps += stepsVisit
	cx.fingerprint -= readyHash(q, r)
	size := q.vhost.sizeOf(r)
	q.bytes -= size
	q.vhost.sizes.RemoveQueued(size)
	if q.vhost.isPulled(r) {
		q.pulled--
	} else {
		q.bodies -= q.bodyOf(r)
	}
	if q.Slack != nil {
		q.shrinkSlack()
	}
	if q.grouped() {
		q.leaveGroup(cx, r)
	} else if cx.header.Relaxes {
		q.drawReserve(cx, r)
	}
	cx.touchInline(q, &q.meta)
}

// laneOf returns the lane for a message's priority.
func (q *queue) laneOf(x rank) uint32 {
	switch {
	case !q.set.Ranked:
		return uint32(min(x.priority, q.set.MaxPriority))
	case x.priority == 0 && !x.lowest:
		return 0
	}
	return (min(uint32(x.priority), ready.Ranks-1) + ready.Ranks - ready.Unranked) % ready.Ranks
}

// rankOf returns a message's priority in its queue. The highest is delivered first.
func (q *queue) rankOf(r *ready.Ref) int {
	if q.ready.Ranked {
		return (ready.LaneOf(r) + ready.Unranked) % ready.Ranks
	}
	return ready.LaneOf(r)
}
