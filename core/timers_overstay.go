package core

import (
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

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
func (q *queue) noteOverstay(cx *context) {
	bytes := uint64(0)
	if q.vhost.Alarmed && !q.isStage() {
		bytes = overstayQueueBytes + uint64(q.ready.Len())*overstayMessageBytes + q.bytes
	}
	q.setOverstay(cx, bytes)
}

func (q *queue) setOverstay(cx *context, bytes uint64) {
	if before := q.slack().Overstay; bytes != before {
		q.vhost.overstays.replace(before, bytes)
		codec.Allocated(&q.Slack).Overstay = bytes
		cx.touch(q)
	}
}

// endOverstays records that a session's client has returned to its queues.
func (s *session) endOverstays(cx *context) {
	if s.vhost.overstays.queues == 0 {
		return
	}
	cx.steps += len(s.exclusive) * stepsVisit
	for _, q := range s.exclusive {
		q.setOverstay(cx, 0)
	}
}

// prolongsAlarm reports whether an alarm might never end if an unused queue outlasted it. Of many queues, the
// larger ones go first, so that they do not take the small mailbox of a blocked client with them.
func (q *queue) prolongsAlarm() bool {
	all := q.vhost.overstays
	large := q.ready.Len() >= overstayMessages || q.bytes >= overstayBytes
	largeTogether := all.bytes >= overstayBytes && 2*q.slack().Overstay >= all.bytes/all.queues
	return q.vhost.Alarmed && (large || largeTogether) && !q.isStage()
}

// isStage reports whether an unused queue looks like a stage of a delay, whose messages leave by themselves.
func (q *queue) isStage() bool {
	wait := q.unusedFor()
	if !q.set.DeadLetters || q.set.TTL > wait {
		return false
	}
	stage := q.ready.Len() == 0 && q.set.TTL != none // a blocked client may be about to publish to it
	q.ready.Heads(func(r ready.Ref) {
		at := q.expiresAt(&r)
		stage = stage || (at != 0 && at <= q.vhost.header.Stamp+wait)
	})
	return stage
}
