package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// A timer that acts against a client first excuses the broker's own delays (timers_delay.go). Its row has
// the vhost's totals from its start. When it is due, it moves its start by their growth, so a delay
// visits no object.

// postponed moves the start of a timer by a delay. The result is not in the future, because the timer may
// have started during that delay. A start of 0 means that the timer does not run.
func (g *groupWide) postponed(start, delay int64) int64 {
	if start == 0 {
		return 0
	}
	return max(start, min(start+delay, g.header.Stamp))
}

func (s *session) unexcused() int64 { return s.vhost.Downtime - s.Excused }

// excuse takes the downtime off the timers of a session, its channels and its will. It must also
// precede the start of such a timer, which would otherwise gain the downtime from before its start.
func (s *session) excuse(cx *context) {
	if delay := s.unexcused(); delay > 0 && s.vhost.Stopped == 0 {
		s.Excused = s.vhost.Downtime
		s.postpone(cx, delay)
	}
}

func (s *session) postpone(cx *context, delay int64) {
	cx.touch(s)
	s.Left = cx.postponed(s.Left, delay)
	if s.Adopt != 0 {
		s.Adopt = min(s.Adopt+delay, cx.header.Stamp+adoptWait)
	}
	if t := s.transcript; t != nil && t.BacklogEnd != 0 {
		t.BacklogEnd += delay
		cx.touch(t)
	}
	if w := s.will(); w != nil && w.Due != 0 {
		w.Due = min(w.Due+delay, cx.header.Stamp+int64(w.Will.Delay)*1000)
		cx.touch(w)
	}
	for _, h := range s.channels {
		cx.steps += stepsVisit + len(h.Runs)
		if h.flight.Len() == 0 {
			continue
		}
		for i := range h.Runs {
			h.Runs[i].Stamp = cx.postponed(h.Runs[i].Stamp, delay)
		}
		cx.touch(h)
	}
}

// excuseIfDue also keeps a session's timer from overtaking the resume or the consumer that waits.
func (s *session) excuseIfDue(cx *context) {
	s.excuse(cx)
	s.excuseSubscriber(cx)
	until := s.waitsUntil()
	if until == 0 {
		return
	}
	if s.Left != 0 {
		s.Left += max(until-s.expires(), 0)
	}
	if s.Adopt != 0 {
		s.Adopt = max(s.Adopt, until)
	}
	cx.touch(s)
}

// startExpiry starts the countdown to the end of a detached session.
func (s *session) startExpiry(start int64) {
	s.Left = start
	s.ExcusedLag = uint32(s.vhost.totalLag())
}

// excuseSubscriber stops the expiry of a subscriber session while its vhost is hindered, because an alarm can
// refuse its client. Other sessions can always resume, and hold deliveries that other consumers need.
func (s *session) excuseSubscriber(cx *context) {
	v := s.vhost
	if s.subscriber == nil || s.Left == 0 || s.Expiry == 0 || !v.hinderedSince(s.Left) {
		return
	}
	for _, q := range s.exclusive {
		q.noteOverstay(cx)
	}
	if slices.ContainsFunc(s.exclusive, (*queue).prolongsAlarm) {
		return
	}
	start := cx.postponed(s.Left, int64(uint32(v.totalLag())-s.ExcusedLag))
	if wait := int64(s.Expiry) * 1000; v.hindered() {
		start = max(start, cx.header.Stamp+checkInterval(wait)-wait)
	}
	s.startExpiry(start)
	cx.touch(s)
}

// excuseWill postpones a delayed will together with its session. The will of an ended session is final.
func (x *storedMessage) excuseWill(cx *context) {
	s := x.vhost.byKey[sessionKey{x.Principal, x.Name}]
	if s == nil || x.Will.Delay == 0 {
		return
	}
	s.excuse(cx)
	if until := s.waitsUntil(); until > x.Due {
		x.Due = until
		cx.touch(x)
	}
}

// excuse keeps deduplication ids for as long as their client may have been unable to resend.
func (w *window) excuse(cx *context) {
	s := w.session
	start := cx.postponed(w.Stamp+w.Extension, s.vhost.Downtime-w.Excused)
	if extension := max(start, s.Renewed, s.waitsUntil()) - w.Stamp; extension != w.Extension {
		w.Extension = extension
		w.Excused = s.vhost.Downtime
		cx.touch(w)
	}
}

// queueDelays is the part of a queue's row that excuses the broker's delays.
type queueDelays struct {
	Excused    int64       // the vhost's Downtime that queueRow.Used allows for
	ExcusedLag int64       // the same for its Lag
	Slack      *queueSlack // nil until the queue needs it
}

func (d *queueDelays) code(c *codec.Coder) {
	c.I64(&d.Excused)
	c.I64(&d.ExcusedLag)
	if c.Tail(d.slack() != queueSlack{}) {
		codec.Allocated(&d.Slack).code(c)
	}
}

func (d *queueDelays) slack() queueSlack {
	if d.Slack == nil {
		return queueSlack{}
	}
	return *d.Slack
}

// countDownFrom sets the start of the countdown to an unused queue's deletion.
func (q *queue) countDownFrom(cx *context, start int64) {
	q.Used = start
	q.Excused = q.vhost.Downtime
	q.ExcusedLag = q.vhost.totalLag()
	cx.touch(q)
}

// excuse postpones the deletion of a queue whose countdown has ended, as far as the broker may be the
// cause. The state machine cannot see which queues a hindered client needs, so it keeps all that do no harm.
func (q *queue) excuse(cx *context) {
	v, now, wait := q.vhost, cx.header.Stamp, q.unusedFor()
	delay := v.Downtime - q.Excused
	commandsWait := len(v.deferred) > 0 && v.deferred[0] != teardownLine
	q.noteOverstay(cx)
	if q.prolongsAlarm() && !commandsWait { // ExcusedLag stays, in case the alarm ends within graceMillis
		q.Used = cx.postponed(q.Used, delay)
		q.Excused = v.Downtime
		cx.touch(q)
		return
	}
	if v.hinderedSince(q.Used) || (q.passesOn() && v.LagEnds > q.Used) {
		delay += v.totalLag() - q.ExcusedLag
	}
	start := cx.postponed(q.Used, delay)
	if v.hindered() || commandsWait || (q.passesOn() && now < v.LagEnds) { // late messages may be on their way
		start = max(start, now+checkInterval(wait)-wait)
	}
	q.countDownFrom(cx, start)
}

// passesOn reports whether a queue may be a stage of a delay or a retry, whose messages leave by themselves.
func (q *queue) passesOn() bool {
	if !q.set.DeadLetters || q.trims {
		return q.set.DeadLetters
	}
	return q.set.TTL < q.unusedFor() && (q.ready.Len() == 0 || q.notes.Len() > 0)
}

// nextOwedLetter returns when an expired queue can make the next dead letter that must precede its
// deletion, or 0 if it owes none. A stall between two checks goes unnoticed, but can separate a delay queue's
// declaration from its message. So the queue also owes the messages that expire up to that much too late.
// The limit is fixed, or steady publishes would keep an abandoned queue for ever.
func (q *queue) nextOwedLetter() (at int64) {
	if !q.set.DeadLetters {
		return 0
	}
	if q.trims && q.over() {
		return max(q.LettersResume, 1)
	}
	wait := q.unusedFor()
	limit := q.Used + wait
	if q.vhost.header.WatchesStalls {
		limit += min(checkInterval(wait)+stallMillis, wait/4)
	}
	q.ready.Heads(func(r ready.Ref) {
		if expires := q.expiresAt(&r); expires != 0 && expires <= limit {
			limit = expires
			at = max(expires, q.LettersResume)
		}
	})
	return at
}

// keepForLetters reports whether an expired queue must stay for its dead letters, and then makes those that are due.
func (m *Machine) keepForLetters(q *queue) bool {
	now := m.header.Stamp
	switch at := q.nextOwedLetter(); {
	case at > now:
		m.setNextTurn(q, min(at, now+shortCheckMillis))
	case at != 0:
		m.dropDue(q)
	case q.unread > 0:
		m.setNextTurn(q, now+readsMillis)
	case q.set.DeadNoLoss && q.droppable() > 0: // they wait for room in their destination
		m.setNextTurn(q, now+shortCheckMillis)
	default:
		return false
	}
	return true
}
