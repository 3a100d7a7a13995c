package core

import (
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// After a loss of power, the surviving state must tell which messages the lost entries can have
// delivered. Each queue therefore has a reserve: the number of messages that may still leave it.
// A queue whose reserve is used up gets a new one. If that happens in a relaxed entry, the group is
// overdrawn, and its deliveries are Effect.Unsynced until the next entry.SyncPoint.

const (
	reserveMin = 32
	reserveMax = 1 << 16
	// reserveMillis is the time that a reserve should last. A new one is twice as large as the last if
	// that lasted less, and otherwise half as large.
	reserveMillis = 250
)

// reserveRow is a queue's reserve. It is zero unless the queue has been in the class "confirmed".
type reserveRow struct {
	ReserveLeft  uint32
	ReserveSize  uint32 // of the last renewal
	ReserveStamp int64  // of the last renewal
}

func (x *reserveRow) code(c *codec.Coder) {
	c.U32(&x.ReserveLeft)
	c.U32(&x.ReserveSize)
	c.I64(&x.ReserveStamp)
}

// drawReserve accounts for a message that has just left a queue. The caller touches the queue.
func (q *queue) drawReserve(cx *context, r *ready.Ref) {
	if !cx.has(feature.SyncPoints) {
		return
	}
	if !q.vhost.isFresh(cx, r) { // a fresh message would be lost together with this entry
		if q.ReserveLeft == 0 {
			q.renewReserve(cx)
		}
		if invariant.Enabled {
			invariant.Check(q.ReserveLeft > 0, "a message leaves its queue without a reserve")
		}
		q.ReserveLeft--
	}
	// An empty queue needs no sync for a new reserve: no later message can survive without this entry.
	if q.ready.Len() == 0 {
		q.ReserveLeft = max(q.ReserveLeft, reserveMin)
	}
}

func (q *queue) renewReserve(cx *context) {
	size := q.ReserveSize / 2
	if cx.header.Stamp-q.ReserveStamp < reserveMillis {
		size = 2 * q.ReserveSize
	}
	size = min(max(size, reserveMin), reserveMax)
	q.reserveRow = reserveRow{ReserveLeft: size, ReserveSize: size, ReserveStamp: cx.header.Stamp}
	if cx.relaxed {
		cx.header.Overdrawn = true
		cx.touch(&cx.header)
	}
}

// shrinkReserve reduces the reserve of a queue whose consumers have gone.
func (q *queue) shrinkReserve(cx *context) {
	if q.ReserveSize > reserveMin {
		q.reserveRow = reserveRow{ReserveLeft: min(q.ReserveLeft, reserveMin)}
		cx.touch(q)
	}
}

// flagReserve flags the messages that a queue's reserve covers as redelivered. Lost entries can have
// taken them from any lane.
func (q *queue) flagReserve(cx *context) {
	cx.steps += stepsVisit
	if q.grouped() { // it needs no reserve
		q.GroupsAtLoss = q.vhost.Messages
		cx.touch(q)
		return
	}
	if q.ReserveLeft > 0 && q.ready.Len() > 0 {
		flag := func(r *ready.Ref) {
			cx.steps += stepsMark
			cx.fingerprint -= readyHash(q, r)
			r.Flags |= flagRedelivered
			cx.fingerprint += readyHash(q, r)
		}
		for i := range q.ready.Count() {
			q.ready.Lane(i).ChangeFirst(int(q.ReserveLeft), flag)
		}
		cx.touch(q)
	}
	q.shrinkReserve(cx)
}
