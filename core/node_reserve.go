package core

import (
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/feature"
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

func (x *reserveRow) code(c *rowCoder) {
	c.u32(&x.ReserveLeft)
	c.u32(&x.ReserveSize)
	c.i64(&x.ReserveStamp)
}

// drawReserve accounts for a message that has just left a queue. The caller touches the queue.
func (m *Machine) drawReserve(q *queue, r *ready.Ref) {
	if !m.has(feature.SyncPoints) {
		return
	}
	if !m.isFresh(q.vhost, r) { // a fresh message would be lost together with this entry
		if q.ReserveLeft == 0 {
			m.renewReserve(q)
		}
		q.ReserveLeft--
	}
	// An empty queue needs no sync for a new reserve: no later message can survive without this entry.
	if q.ready.len() == 0 {
		q.ReserveLeft = max(q.ReserveLeft, reserveMin)
	}
}

func (m *Machine) renewReserve(q *queue) {
	size := q.ReserveSize / 2
	if m.header.Stamp-q.ReserveStamp < reserveMillis {
		size = 2 * q.ReserveSize
	}
	size = min(max(size, reserveMin), reserveMax)
	q.reserveRow = reserveRow{ReserveLeft: size, ReserveSize: size, ReserveStamp: m.header.Stamp}
	if m.relaxed {
		m.header.Overdrawn = true
		m.touch(&m.header)
	}
}

// shrinkReserve reduces the reserve of a queue whose consumers have gone.
func (m *Machine) shrinkReserve(q *queue) {
	if q.ReserveSize > reserveMin {
		q.reserveRow = reserveRow{ReserveLeft: min(q.ReserveLeft, reserveMin)}
		m.touch(q)
	}
}

// flagReserve flags the messages that a queue's reserve covers as redelivered. Lost entries can have
// taken them from any lane.
func (m *Machine) flagReserve(q *queue) {
	m.steps += stepsVisit
	if q.grouped() { // it needs no reserve
		q.GroupsAtLoss = q.vhost.Messages
		m.touch(q)
		return
	}
	if q.ReserveLeft > 0 && q.ready.len() > 0 {
		flag := func(r *ready.Ref) {
			m.steps += stepsMark
			m.fingerprint -= readyHash(q, r)
			r.Flags |= flagRedelivered
			m.fingerprint += readyHash(q, r)
		}
		for i := range len(q.ready.more) + 1 {
			q.ready.lane(i).ChangeFirst(int(q.ReserveLeft), flag)
		}
		m.touch(q)
	}
	m.shrinkReserve(q)
}
