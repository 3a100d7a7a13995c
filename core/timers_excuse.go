package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A timer that acts against a client first excuses the broker's own delays (timers_delay.go). Its row has
// the vhost's totals from its start. When it is due, it moves its start by their growth, so a delay
// visits no object.

// postponed moves the start of a timer by a delay. The result is not in the future, because the timer may
// have started during that delay. A start of 0 means that the timer does not run.
func (m *Machine) postponed(start, delay int64) int64 {
	if start == 0 {
		return 0
	}
	return max(start, min(start+delay, m.header.Stamp))
}

func (s *session) unexcused() int64 { return s.vhost.Downtime - s.Excused }

// excuseSession takes the downtime off the timers of a session, its channels and its will. It must also
// precede the start of such a timer, which would otherwise gain the downtime from before its start.
func (m *Machine) excuseSession(s *session) {
	if delay := s.unexcused(); delay > 0 && s.vhost.Stopped == 0 {
		s.Excused = s.vhost.Downtime
		m.postponeSession(s, delay)
	}
}

func (m *Machine) postponeSession(s *session, delay int64) {
	m.touch(s)
	s.Left = m.postponed(s.Left, delay)
	if s.Adopt != 0 {
		s.Adopt = min(s.Adopt+delay, m.header.Stamp+adoptWait)
	}
	if t := s.transcript; t != nil && t.BacklogEnd != 0 {
		t.BacklogEnd += delay
		m.touch(t)
	}
	if w := s.will(); w != nil && w.Due != 0 {
		w.Due = min(w.Due+delay, m.header.Stamp+int64(w.Will.Delay)*1000)
		m.touch(w)
	}
	for _, h := range s.channels {
		m.steps += stepsVisit + len(h.Runs)
		if h.flight.Len() == 0 {
			continue
		}
		for i := range h.Runs {
			h.Runs[i].Stamp = m.postponed(h.Runs[i].Stamp, delay)
		}
		m.touch(h)
	}
}

// excuseDueSession also keeps a session's timer from overtaking the resume or the consumer that waits.
func (m *Machine) excuseDueSession(s *session) {
	m.excuseSession(s)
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
	m.touch(s)
}

// excuseWill postpones a delayed will together with its session. The will of an ended session is final.
func (m *Machine) excuseWill(w *storedMessage) {
	s := w.vhost.byKey[sessionKey{w.Principal, w.Name}]
	if s == nil || w.Will.Delay == 0 {
		return
	}
	m.excuseSession(s)
	if until := s.waitsUntil(); until > w.Due {
		w.Due = until
		m.touch(w)
	}
}

// excuseWindow keeps deduplication ids for as long as their client may have been unable to resend.
func (m *Machine) excuseWindow(w *window) {
	s := w.session
	start := m.postponed(w.Stamp+w.Extension, s.vhost.Downtime-w.Excused)
	if extension := max(start, s.Renewed, s.waitsUntil()) - w.Stamp; extension != w.Extension {
		w.Extension = extension
		w.Excused = s.vhost.Downtime
		m.touch(w)
	}
}

// queueDelays is the part of a queue's row that excuses delays in the countdown to its deletion.
type queueDelays struct {
	Excused      int64  // the vhost's Downtime that queueRow.Used allows for
	ExcusedLag   uint32 // the same for the low bits of its Lag
	SeveralUsers bool   // two sessions have used the queue while both existed
	LastUser     uint64 // the session that is most likely to use the queue again; it may have ended
}

func (d *queueDelays) code(c *rowCoder) {
	c.i64(&d.Excused)
	c.u32(&d.ExcusedLag)
	c.boolean(&d.SeveralUsers)
	c.u64(&d.LastUser)
}

// countDownFrom sets the start of the countdown to an unused queue's deletion.
func (m *Machine) countDownFrom(q *queue, start int64) {
	q.Used = start
	q.Excused = q.vhost.Downtime
	q.ExcusedLag = uint32(q.vhost.totalLag())
	m.touch(q)
}

// useBy is use for a session's command. A user that waits keeps its place, or one look by another client
// would end its protection.
func (m *Machine) useBy(q *queue, s *session) {
	m.use(q)
	if q.Used == 0 || !m.has(feature.FairTimers) {
		return
	}
	last := m.session[q.LastUser]
	q.SeveralUsers = q.SeveralUsers || (last != nil && last != s)
	if last == nil || last.waitsUntil() == 0 {
		q.LastUser = s.ID
	}
}

// useWhenDeferred keeps a queue from expiring before a deferred command uses it.
func (m *Machine) useWhenDeferred(session uint64, cmd entry.Command) {
	var name string
	switch x := cmd.(type) {
	case *entry.QueueDeclare:
		name = x.Name
	case *entry.Get:
		name = x.Queue
	case *entry.Consume:
		name = x.Queue
	default:
		return
	}
	s := m.session[session]
	if q := s.vhost.queueByName[name]; q != nil && m.has(feature.FairTimers) {
		m.useBy(q, s)
	}
}

// excuseQueue postpones the deletion of a queue whose countdown has ended, as far as the broker is the cause.
func (m *Machine) excuseQueue(q *queue) {
	v, now := q.vhost, m.header.Stamp
	user := m.session[q.LastUser]
	forClients := q.mayServeOthers(user)
	delay := v.Downtime - q.Excused
	if (forClients && v.waitedSince(q.Used)) || (q.passesOn() && v.LagEnds > q.Used) {
		delay += int64(uint32(v.totalLag()) - q.ExcusedLag)
	}
	start := m.postponed(q.Used, delay)
	switch {
	case user != nil:
		start = max(start, user.Renewed, user.waitsUntil())
	case q.LastUser != 0: // the user may have waited before it left
		start = max(start, v.WaitEnded)
		q.LastUser = 0 // or the waits of other clients could keep the queue for ever
	}
	if (forClients && v.WaitingClients > 0) || (q.passesOn() && now < v.LagEnds) { // late messages may be on their way
		start = max(start, now+shortCheckMillis-q.unusedFor())
	}
	m.countDownFrom(q, start)
}

// mayServeOthers reports whether a queue must outlast the wait of any client, and not only that of its last
// user, which may be nil. A large queue does not, because its expiry may end the alarm.
func (q *queue) mayServeOthers(user *session) bool {
	const smallBytes = 64 << 10
	if q.passesOn() {
		return q.SeveralUsers || user != nil
	}
	return q.SeveralUsers && q.bytes <= smallBytes
}

// passesOn reports whether a queue may be a stage of a delay or a retry, whose messages leave by themselves.
func (q *queue) passesOn() bool {
	if !q.set.deadLetters || q.trims {
		return q.set.deadLetters
	}
	return q.set.ttl < q.unusedFor() && (q.ready.len() == 0 || q.notes.Len() > 0)
}

// nextOwedLetter returns when an expired queue can make the next dead letter that must precede its
// deletion, or 0 if it owes none. A stall between two checks goes unnoticed, but can separate a delay queue's
// declaration from its message. So the queue also owes the messages that expire up to that much too late.
// The limit is fixed, or steady publishes would keep an abandoned queue for ever.
func (m *Machine) nextOwedLetter(q *queue) (at int64) {
	if !q.set.deadLetters {
		return 0
	}
	if q.trims && q.over() {
		return max(q.LettersResume, 1)
	}
	wait := q.unusedFor()
	limit := q.Used + wait
	if m.header.WatchesStalls {
		limit += min(checkInterval(wait)+stallMillis, wait/4)
	}
	q.ready.heads(func(r ready.Ref) {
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
	switch at := m.nextOwedLetter(q); {
	case at > now:
		m.setNextTurn(q, min(at, now+shortCheckMillis))
	case at != 0:
		m.dropDue(q)
	case q.unread > 0:
		m.setNextTurn(q, now+readsMillis)
	default:
		return false
	}
	return true
}
