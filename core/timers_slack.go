package core

import "cmp"

// After a delay, dead letters and delayed messages arrive in a burst, which a consumer would have kept up with
// if they had been on time. So they do not count toward their destination's length limits while it drains.

const (
	// burstMillis is how long arrivals count as late after a delay, or after the last Tick that left some overdue.
	burstMillis = 3000
	// slackMillis is the time without progress after which a queue's limits apply in full again.
	slackMillis = 5 * 60_000
)

// queueSlack is the part of a queue's row that makes room for late messages.
type queueSlack struct {
	Messages, Bytes uint64 // the messages and body bytes that its limits leave out
	Ends            int64  // 0 exactly if Messages is 0
	LastLate        uint64 // the number of the last late message, if a TTL will pass the burst on
}

func (s *queueSlack) code(c *rowCoder) {
	c.u64(&s.Messages)
	c.u64(&s.Bytes)
	c.i64(&s.Ends)
	c.u64(&s.LastLate)
}

// expectBurst records that a vhost's overdue messages begin to move at a stamp.
func (m *Machine) expectBurst(v *vhost, stamp int64) {
	if m.header.WatchesStalls {
		v.BurstEnds = max(v.BurstEnds, stamp+burstMillis)
		m.touch(v)
	}
}

func (v *vhost) inBurst() bool { return v.header.Stamp < v.BurstEnds }

// excusesArrivals reports whether the broker's delay may be what fills a queue. late says that the message
// was delayed at an earlier stage.
func (q *queue) excusesArrivals(late bool) bool {
	v := q.vhost
	switch {
	case q.stream != nil || q.set.maxLength == 0 || q.set.maxBytes == 0:
		return false
	case q.consumers.len() > 0:
		return late || v.inBurst() || v.WaitingClients > 0
	case q.trims && q.set.maxLength == 1 && q.Turns == 0: // a reader of the last value must not get an older one
		return false
	case q.trims && v.Alarmed && !q.set.deadLetters: // its drops may end the alarm
		return false
	}
	return late || v.inBurst()
}

// excusesLetter is excusesArrivals for a dead letter.
func (q *queue) excusesLetter(x *delayedRow) bool {
	from := q.vhost.queue[x.Queue]
	if from == nil {
		return q.excusesArrivals(x.Queue == endedQueue)
	}
	if x.Until != 0 { // it can wait on, or each stall would empty an at-least-once backlog into the full queue
		return false
	}
	return q.excusesArrivals(reason(x.Reason) == reasonExpired && x.Number <= from.slack().LastLate)
}

// makeRoom reports whether all queues in routes take a message whose delay has ended, and adds slack if it is late.
func (m *Machine) makeRoom(v *vhost, routes []uint32, number, body uint64) bool {
	if countQueues(v, routes, func(q *queue) bool { return q.refuses(body) && !q.excusesArrivals(false) }) > 0 {
		return false
	}
	for _, id := range routes {
		if q := v.queueByID(id); q.excusesArrivals(false) {
			m.addSlack(q, number, body)
		}
	}
	return true
}

// addSlack makes room for a late message that is about to enter a queue.
func (m *Machine) addSlack(q *queue, number, body uint64) {
	if q.set.deadLetters {
		s := allocated(&q.Slack)
		s.LastLate = max(s.LastLate, number)
	}
	if q.trims || q.rejects() {
		allocated(&q.Slack).Messages++
		q.Slack.Bytes += body
		q.Slack.Ends = cmp.Or(q.Slack.Ends, m.header.Stamp+slackMillis) // or frequent stalls would lift the limit for ever
	}
	m.touch(q)
}

// shrinkSlack follows the removal of ready messages from a queue that has slack.
func (m *Machine) shrinkSlack(q *queue) {
	q.Slack.Bytes = min(q.Slack.Bytes, q.bodies)
	switch left := uint64(q.ownReady()); {
	case left == 0:
		q.dropSlack()
	case left < q.Slack.Messages:
		q.Slack.Messages = left
		q.Slack.Ends = m.header.Stamp + slackMillis
	}
}

func (q *queue) dropSlack() {
	if q.Slack != nil {
		*q.Slack = queueSlack{LastLate: q.Slack.LastLate}
	}
}

// expireSlack restores the limits of a queue that does not drain, unless another delay may be the reason.
func (m *Machine) expireSlack(q *queue) {
	switch {
	case q.slack().Messages == 0 || q.Slack.Ends > m.header.Stamp:
		return
	case q.excusesArrivals(false):
		q.Slack.Ends = m.header.Stamp + slackMillis
	default:
		q.dropSlack()
	}
	m.touch(q)
}
