package core

import (
	"bytes"
	"math"
	"strconv"

	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A scheduled message was published to a quorum queue with a delivery time. It waits like a delayed
// retry, with three differences. It counts towards the queue's length limits, it holds no message group
// back, and it joins the end of the queue when it is due.

const (
	headerDeliveryTime = "x-opt-delivery-time"
	// fieldDeliveryTime keeps the result of deliveryTimeOf for a message at a delayed exchange.
	fieldDeliveryTime = route.PropertyPrefix + "delivery_time"
	// stepsSchedule is the further cost of a copy that is scheduled.
	stepsSchedule = stepsObject + stepsRow
)

// deliveryTimeOf returns the time that a publisher has set, in Unix milliseconds, or 0.
func deliveryTimeOf(r *message.Record) int64 {
	encoded := message.Header(r.Properties, headerDeliveryTime)
	if len(encoded) == 0 {
		return 0
	}
	switch value := message.Value(encoded).(type) {
	case string: // STOMP has only texts
		at, _ := strconv.ParseInt(value, 10, 64)
		return at
	case float64: // JavaScript's clients send large numbers in this form
		if value > 0 {
			return int64(min(value, 1<<62))
		}
		return 0
	case message.Timestamp:
		return max(int64(min(value, math.MaxInt64/1000))*1000, annotatedDeliveryTime(r))
	default:
		at, _ := message.Integer(value)
		return at
	}
}

// annotatedDeliveryTime returns the timestamp in the annotations of AMQP 1.0, or 0. Its copy among the
// headers has only whole seconds.
func annotatedDeliveryTime(r *message.Record) int64 {
	var h amqp10.Head
	if r.Form == message.FormAMQP091 || amqp10.ParseSections(r.Sections, &h) != nil {
		return 0
	}
	parsed, _ := amqp10.Parse(h.MessageAnnotations) // nil if there are none
	annotations, _ := parsed.(amqp10.Map)
	value, _ := annotations.Get(headerDeliveryTime)
	at, _ := value.(amqp10.Timestamp)
	return int64(at)
}

// dueOf returns a message's delivery time if that is in the future, and otherwise 0.
func (m *Machine) dueOf(r *message.Record) int64 {
	if !m.has(feature.ScheduledMessages) {
		return 0
	}
	if at := deliveryTimeOf(r); at > m.header.Stamp {
		return at
	}
	return 0
}

// keptDue returns the delivery time of a message at a delayed exchange, or 0. A dead letter has none.
func (m *Machine) keptDue(t *annotationData) int64 {
	if t.Moved || !m.has(feature.ScheduledMessages) || !bytes.Contains(t.Headers, []byte(fieldDeliveryTime)) {
		return 0
	}
	value, _ := t.tableOfHeaders().Get(fieldDeliveryTime)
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
	if due == 0 || due <= m.header.Stamp || !q.set.quorum {
		m.enqueue(q, r)
		return
	}
	m.addScheduled(q, r, due)
}

// addScheduled lets a new message of a quorum queue wait for a time, which may have passed.
func (m *Machine) addScheduled(q *queue, r ready.Ref, due int64) {
	q.ready.prepare(priorityOf(&r))
	row := waitingRow(q, r, min(due, m.header.Stamp+expiryMax))
	row.Scheduled = true
	row.Body = q.bodyOf(&r)
	m.addDelay(q.vhost, row)
	m.touch(q)
	m.wait(q) // the queue may now exceed a length limit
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
