package core

import "github.com/understudy-mq/understudy/core/internal/ready"

// In an alarm, an unused queue stays beyond its expiry, because its client may be blocked. But abandoned queues
// may also be the cause of the alarm, which would then never end. So the room that they take has a bound.

const (
	// A queue with this backlog, or a vhost whose overstaying queues take these bytes together, may cause an alarm.
	overstayMessages = 10_000
	overstayBytes    = 16 << 20

	// These estimate the memory of an empty queue, and of a message without its record.
	overstayQueueBytes   = 2048
	overstayMessageBytes = 128
)

// overstays has the number of a vhost's queues with an Overstay, and its sum.
type overstays struct{ queues, bytes uint64 }

func (o *overstays) replace(before, after uint64) {
	o.queues += min(after, 1) - min(before, 1)
	o.bytes += after - before
}

// noteOverstay records the bytes that a queue keeps during an alarm, although it or its session has expired.
func (m *Machine) noteOverstay(q *queue) {
	bytes := uint64(0)
	if q.vhost.Alarmed && !q.isStage() {
		bytes = overstayQueueBytes + uint64(q.ready.len())*overstayMessageBytes + q.bytes
	}
	m.setOverstay(q, bytes)
}

func (m *Machine) setOverstay(q *queue, bytes uint64) {
	if before := q.slack().Overstay; bytes != before {
		q.vhost.overstays.replace(before, bytes)
		allocated(&q.Slack).Overstay = bytes
		m.touch(q)
	}
}

// endOverstays records that a session's client has returned to its queues.
func (m *Machine) endOverstays(s *session) {
	if s.vhost.overstays.queues == 0 {
		return
	}
	m.steps += len(s.exclusive) * stepsVisit
	for _, q := range s.exclusive {
		m.setOverstay(q, 0)
	}
}

// prolongsAlarm reports whether an alarm might never end if an unused queue outlasted it. Of many queues, the
// larger ones go first, so that they do not take the small mailbox of a blocked client with them.
func (q *queue) prolongsAlarm() bool {
	all := q.vhost.overstays
	large := q.ready.len() >= overstayMessages || q.bytes >= overstayBytes
	largeTogether := all.bytes >= overstayBytes && 2*q.slack().Overstay >= all.bytes/all.queues
	return q.vhost.Alarmed && (large || largeTogether) && !q.isStage()
}

// isStage reports whether an unused queue looks like a stage of a delay, whose messages leave by themselves.
func (q *queue) isStage() bool {
	wait := q.unusedFor()
	if !q.set.deadLetters || q.set.ttl > wait {
		return false
	}
	stage := q.ready.len() == 0 && q.set.ttl != none // a blocked client may be about to publish to it
	q.ready.heads(func(r ready.Ref) {
		at := q.expiresAt(&r)
		stage = stage || (at != 0 && at <= q.vhost.header.Stamp+wait)
	})
	return stage
}
