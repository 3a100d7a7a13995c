package core

import (
	"bytes"

	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A scheduled message was published to a quorum queue with a delivery time. It waits like a delayed
// retry, with three differences. It counts towards the queue's length limits, it holds no message group
// back, and it joins the end of the queue when it is due.

const (
	// fieldDeliveryTime keeps the result of route.DeliveryTimeOf for a message at a delayed exchange.
	fieldDeliveryTime = route.PropertyPrefix + "delivery_time"
	// stepsSchedule is the further cost of a copy that is scheduled.
	stepsSchedule = stepsObject + stepsRow
)

// dueOf returns a message's delivery time if that is in the future, and otherwise 0.
func (g *groupWide) dueOf(r *message.Record) int64 {
	if !g.has(feature.ScheduledMessages) {
		return 0
	}
	if at := route.DeliveryTimeOf(r); at > g.header.Stamp {
		return at
	}
	return 0
}

// keptDue returns the delivery time of a message at a delayed exchange, or 0. A dead letter has none.
func (m *Machine) keptDue(t *annotation.Data) int64 {
	if t.Moved || !m.has(feature.ScheduledMessages) || !bytes.Contains(t.Headers, []byte(fieldDeliveryTime)) {
		return 0
	}
	value, _ := t.TableOfHeaders().Get(fieldDeliveryTime)
	at, _ := message.Integer(value)
	return at
}

// weighCopies returns the number of ordinary copies that cost as much as those of a message with a
// delivery time, which is 0 for none.
func weighCopies(copies int, due int64) int {
	if due == 0 {
		return copies
	}
	return copies * (2 + stepsSchedule/stepsCopy)
}

// enqueueAt adds a new message to a queue, or schedules it.
func (m *Machine) enqueueAt(q *queue, r ready.Ref, due int64) {
	if due == 0 || due <= m.header.Stamp || !q.set.Quorum {
		q.enqueue(&m.context, r)
		return
	}
	m.addScheduled(q, r, due)
}

// addScheduled lets a new message of a quorum queue wait for a time, which may have passed.
func (m *Machine) addScheduled(q *queue, r ready.Ref, due int64) {
	q.ready.Prepare(ready.LaneOf(&r))
	row := waitingRow(q, r, min(due, m.header.Stamp+expiryMax))
	row.Scheduled = true
	row.Body = q.bodyOf(&r)
	m.addDelay(q.vhost, row)
	m.touch(q)
	q.wait(&m.context) // the queue may now exceed a length limit
}

// isOwnScheduled reports whether a message is scheduled, and is not from before its vhost was fragmented.
// Such a message keeps its number and counts as pulled, so that a fragment's share of a limit drops none.
func (x *delayed) isOwnScheduled() bool { return x.Scheduled && !x.vhost.isPulled(new(x.ref())) }

// scheduledSum sums up the scheduled messages that count towards a queue's limits.
type scheduledSum struct{ count, bodies int64 }

// add adds a delayed message n times, which is 1 or -1, if it counts.
func (s *scheduledSum) add(x *delayed, n int64) {
	if x.isOwnScheduled() {
		s.count += n
		s.bodies += n * int64(x.Body)
	}
}

func (q *queue) scheduled() scheduledSum {
	if q.delayed == nil {
		return scheduledSum{}
	}
	return q.delayed.scheduled
}
