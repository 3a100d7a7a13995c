package core

import (
	"cmp"
	"math"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A queue's reference to a message counts failed deliveries in its flags, and has no bits left for
// other requeues. Those are counted in the row with the message's consumer annotations, so only
// requeued messages need extra memory.

// releases counts how often a queue has taken a message back without a failure.
type releases struct{ Queue, Count uint32 }

func (t *remarksRow) codeReleases(c *codec.Coder) {
	n := uint64(len(t.Releases))
	if !c.Tail(n > 0 && t.Releases[0] != releases{}) {
		return
	}
	c.Count(&n)
	if !c.Encoding {
		t.Releases = make([]releases, n)
	}
	for i := range t.Releases {
		c.U32(&t.Releases[i].Queue)
		c.U32(&t.Releases[i].Count)
	}
}

func (t *remarksRow) searchReleases(queue uint32) (at int, ok bool) {
	return slices.BinarySearchFunc(t.Releases, queue, func(x releases, id uint32) int { return cmp.Compare(x.Queue, id) })
}

// countRelease counts a requeue that was no failure, if the queue shows such counts to clients.
func (m *Machine) countRelease(q *queue, r *ready.Ref) {
	if !q.counts() || !m.has(feature.AcquiredCounts) {
		return
	}
	m.layMore(q.vhost, r, sideData{remarked: true})
	t := q.vhost.remarks.of[r.Number]
	at, ok := t.searchReleases(q.ID)
	if !ok {
		t.Releases = slices.Insert(t.Releases, at, releases{Queue: q.ID})
	}
	t.Releases[at].Count = addCounts(t.Releases[at].Count, 1)
	m.steps += stepsLetter + len(t.Releases)/pointersMoved
	m.touch(t)
}

// acquired returns how often a queue has taken a message back, with or without a failure. It
// returns 0 if the queue does not count that.
func (q *queue) acquired(r *ready.Ref) uint32 {
	if !q.counts() || !q.vhost.has(feature.AcquiredCounts) {
		return 0
	}
	n := r.Flags >> countShift
	if t := q.vhost.remarks.of[r.Number]; t != nil {
		if at, ok := t.searchReleases(q.ID); ok {
			n = addCounts(n, t.Releases[at].Count)
		}
	}
	return n
}

// failuresAtDeath returns the failed deliveries that a dead letter takes along from queue q, which
// may be nil, and from the queues before it.
func (q *queue) failuresAtDeath(cx *context, x *delayedRow, old *annotation.Data) (n uint32) {
	if old != nil {
		n = old.EarlierFailures
	}
	if q != nil && q.counts() && cx.has(feature.AcquiredCounts) {
		n = addCounts(n, x.Flags>>countShift)
	}
	return n
}

func addCounts(a, b uint32) uint32 { return a + min(b, math.MaxInt32-a) }
