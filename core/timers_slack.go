package core

import (
	"cmp"

	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// After a delay, dead letters and delayed messages arrive in a burst, which a consumer would have kept up with
// if they had been on time. So they do not count toward their destination's length limits while it drains.
// Neither do the messages that pile up while the broker keeps a queue's consumers away.

const (
	// burstMillis is how long arrivals count as late after a delay, or after the last Tick that left some overdue.
	burstMillis = 3000
	// slackMillis is the time without progress after which a queue's limits apply in full again.
	slackMillis = 5 * 60_000
	// returnMillis is the service time for which a queue awaits a consumer that the broker has disconnected.
	returnMillis = 15_000

	// An alarm limits the slack of a queue, and the sum in a vhost. More could keep the alarm from ending.
	alarmSlackMessages      = 1000
	alarmSlackBytes         = 4 << 20
	alarmSlackVhostMessages = 200_000
)

// queueSlack is the part of a queue's row that makes room for late messages, or for the queue itself in an alarm.
type queueSlack struct {
	Messages, Bytes uint64 // the messages and body bytes that its limits leave out
	Ends            int64  // 0 exactly if Messages is 0
	LastLate        uint64 // the number of the last late message, if a TTL will pass the burst on
	Shortest        uint64 // the queue's lowest length since its slack last grew
	AwaitsUntil     int64  // in service time; see awaitConsumers
	Overstay        uint64 // see noteOverstay
	Restored        restoredBacklog
}

func (s *queueSlack) code(c *codec.Coder) {
	c.U64(&s.Messages)
	c.U64(&s.Bytes)
	c.I64(&s.Ends)
	c.U64(&s.LastLate)
	c.U64(&s.Shortest)
	c.I64(&s.AwaitsUntil)
	restored := s.Restored != restoredBacklog{}
	if c.Tail(s.Overstay != 0 || restored) {
		c.U64(&s.Overstay)
	}
	if c.Tail(restored) {
		c.U64(&s.Restored.Last)
		c.U64(&s.Restored.Messages)
		c.U64(&s.Restored.Bytes)
	}
	if c.Tail(s.Restored.Bound) {
		c.Bool(&s.Restored.Bound)
	}
}

// expectBurst records that a vhost's overdue messages begin to move at a stamp.
func (v *vhost) expectBurst(cx *context, stamp int64) {
	if cx.header.WatchesStalls {
		v.BurstEnds = max(v.BurstEnds, stamp+burstMillis)
		cx.touch(v)
	}
}

func (v *vhost) inBurst() bool { return v.header.Stamp < v.BurstEnds }

// allowsSlack reports whether a queue may have so much slack.
func (q *queue) allowsSlack(messages, bytes uint64) bool {
	v := q.vhost
	if q.stream != nil || q.set.MaxLength == 0 || q.set.MaxBytes == 0 {
		return false
	}
	small := messages < alarmSlackMessages && bytes < alarmSlackBytes
	return !v.Alarmed || (small && messages*uint64(v.queues.len()) < alarmSlackVhostMessages)
}

// usesSlack reports whether only its slack keeps a queue within its limits.
func (q *queue) usesSlack() bool {
	s := q.slack()
	tooLong := q.set.MaxLength != none && q.excess()+int64(s.Messages) > 0
	tooLarge := q.set.MaxBytes != none && q.bodies > uint64(q.set.MaxBytes)
	return s.Messages > 0 && (tooLong || tooLarge) && !q.over()
}

// awaitConsumers marks the queues of a session whose connection ends through the broker's fault.
func (s *session) awaitConsumers(cx *context) {
	if !cx.header.WatchesStalls {
		return
	}
	for _, h := range s.channels {
		cx.steps += len(h.consumers) * stepsVisit
		for _, c := range h.consumers {
			if q := c.queue; q.Owner == 0 && (q.trims || q.rejects()) {
				codec.Allocated(&q.Slack).AwaitsUntil = s.vhost.serviceTime() + returnMillis
				cx.touch(q)
			}
		}
	}
}

// keepsConsumersAway reports whether the broker has paused a queue's consumers for a drain, or has just disconnected one.
func (m *Machine) keepsConsumersAway(q *queue) bool {
	if until := q.slack().AwaitsUntil; until != 0 && q.vhost.serviceTime() < until {
		return true
	}
	if !m.header.WatchesStalls || q.consumers.len() == 0 {
		return false
	}
	return m.handsOver(q) || q.consumers.oldest().channel.session.drains(q) || q.consumers.newest().channel.session.drains(q)
}

// excuseOverflow turns the messages of an overflowing queue into slack, if the broker keeps its consumers away.
func (m *Machine) excuseOverflow(q *queue) {
	if length := uint64(q.ownReady()); q.over() && m.keepsConsumersAway(q) && q.allowsSlack(length, q.bodies) {
		q.setSlack(&m.context, length, q.bodies, length)
	}
}

// excusesArrivals reports whether the broker's delay may be what fills a queue. late says that the message
// was delayed at an earlier stage.
func (m *Machine) excusesArrivals(q *queue, late bool) bool {
	v := q.vhost
	switch {
	case !q.allowsSlack(q.slack().Messages, q.slack().Bytes):
		return false
	case m.keepsConsumersAway(q):
		return true
	case q.consumers.len() > 0:
		return late || v.inBurst() || v.WaitingClients > 0
	case q.trims && q.set.MaxLength == 1 && q.Turns == 0: // a reader of the last value must not get an older one
		return false
	}
	return late || v.inBurst()
}

// excusesLetter is excusesArrivals for a dead letter.
func (m *Machine) excusesLetter(q *queue, x *delayedRow) bool {
	// A retried letter waits on, or each stall would empty an at-least-once backlog into the full queue.
	if x.Until != 0 && q.vhost.queue[x.Queue] != nil {
		return false
	}
	return m.excusesArrivals(q, q.vhost.wasLate(x))
}

// wasLate reports whether the broker has delayed a dead letter at an earlier stage.
func (v *vhost) wasLate(x *delayedRow) bool {
	from := v.queue[x.Queue]
	if from == nil {
		return x.Queue == endedQueue
	}
	return annotation.Reason(x.Reason) == annotation.Expired && x.Number <= from.slack().LastLate
}

// makeRoom reports whether all queues in routes take a message whose delay has ended, and adds slack if it is late.
func (m *Machine) makeRoom(v *vhost, routes []uint32, number, body uint64, late bool) bool {
	if countQueues(v, routes, func(q *queue) bool { return q.refuses(body) && !m.excusesArrivals(q, late) }) > 0 {
		return false
	}
	for _, id := range routes {
		if q := v.queueByID(id); m.excusesArrivals(q, late) {
			q.addSlack(&m.context, number, body)
		}
	}
	return true
}

// addSlack makes room for a late message that is about to enter a queue.
func (q *queue) addSlack(cx *context, number, body uint64) {
	if q.set.DeadLetters {
		s := codec.Allocated(&q.Slack)
		s.LastLate = max(s.LastLate, number)
	}
	if q.trims || q.rejects() {
		q.setSlack(cx, q.slack().Messages+1, q.slack().Bytes+body, uint64(q.ownReady())+1)
	}
	cx.touch(q)
}

func (q *queue) setSlack(cx *context, messages, bytes, length uint64) {
	s := codec.Allocated(&q.Slack)
	s.Messages = messages
	s.Bytes = bytes
	s.Shortest = length
	s.Ends = cmp.Or(s.Ends, cx.header.Stamp+slackMillis) // or frequent stalls would lift an unread queue's limit for ever
	cx.touch(q)
}

// shrinkSlack follows the removal of ready messages from a queue that has slack.
func (q *queue) shrinkSlack() {
	s, left := q.Slack, uint64(q.ownReady())
	s.Bytes = min(s.Bytes, q.bodies)
	s.Messages = min(s.Messages, left)
	switch {
	case s.Messages == 0:
		q.dropSlack()
	case left < s.Shortest && q.allowsSlack(s.Messages, s.Bytes):
		s.Shortest = left
		s.Ends = q.vhost.header.Stamp + slackMillis
	}
}

func (q *queue) dropSlack() {
	if s := q.Slack; s != nil {
		*s = queueSlack{LastLate: s.LastLate, AwaitsUntil: s.AwaitsUntil, Overstay: s.Overstay, Restored: s.Restored}
	}
}

// expireSlack restores the limits of a queue that does not drain, unless another delay may be the reason.
func (m *Machine) expireSlack(q *queue) {
	switch {
	case q.slack().Messages == 0 || q.Slack.Ends > m.header.Stamp:
		return
	case m.excusesArrivals(q, false):
		q.Slack.Ends = m.header.Stamp + slackMillis
	default:
		q.dropSlack()
	}
	m.touch(q)
}
