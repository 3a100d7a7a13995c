package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/internal/feature"
)

// A pass visits all sessions or queues of a vhost in the order of their ids, for example when a
// node is down. It starts within its command, and continues in later Ticks when the work budget is
// spent.

// holdsTimers reports whether the vhost's timers must wait for this deferred work. They must if it
// postpones deadlines, or marks queues for later Ticks, because a timer that fired first would act
// on outdated state.
func (k taskKind) holdsTimers() bool { return k >= passPromote && k <= passWake && k != passDoubt }

func (k taskKind) visitsQueues() bool { return k >= passSpare && k <= passWake }

// passOverGroup applies an operation to all sessions or queues of every vhost.
func (m *Machine) passOverGroup(kind taskKind, subject uint64) {
	if !kind.visitsQueues() && !m.has(feature.WorkBudget) { // older levels visit the sessions of all vhosts in one order, by id
		var all []*session
		m.sessions.each(func(s *session) { all = append(all, s) })
		for _, s := range all {
			m.visitSession(s, &task{Kind: kind, Subject: subject})
		}
		return
	}
	for _, v := range m.vhosts {
		m.passOver(v, kind, subject)
	}
}

// passOver applies an operation to all sessions or queues of one vhost, and defers the part that
// exceeds the work budget.
func (m *Machine) passOver(v *vhost, kind taskKind, subject uint64) {
	t := task{Kind: kind, Subject: subject}
	visit := m.visitSessions
	n := v.sessions.len()
	if kind.visitsQueues() {
		visit, n = m.visitQueues, v.queues.len()
	}
	if n > 0 && (v.tearingDown() || !visit(v, &t)) {
		m.addTask(v, t, nil)
	}
}

// visitSessions continues an operation on all sessions of a vhost, and reports whether it is
// finished.
func (m *Machine) visitSessions(v *vhost, t *task) (done bool) {
	search := func(id uint64) int {
		at, _ := slices.BinarySearchFunc(v.sessions.list, id, func(s *session, id uint64) int { return cmp.Compare(s.ID, id) })
		return at
	}
	for at := search(t.Cursor); at < len(v.sessions.list); at++ {
		s := v.sessions.list[at]
		if s.gone {
			continue
		}
		if m.sliceSpent() || s.needsOwnSlice(&m.context) {
			t.Cursor = s.ID
			return false
		}
		m.steps += stepsSession
		m.visitSession(s, t)
		if s.gone { // the list may have been compacted
			at = search(s.ID+1) - 1
		}
	}
	return true
}

// needsOwnSlice reports whether a session is too large for the remaining work budget. Detaching a
// named session cannot be split over entries.
func (s *session) needsOwnSlice(cx *context) bool {
	return s.named() && s.inFlight() > cx.batchItems() && cx.steps >= cx.budget.slice/4 && cx.has(feature.WorkBudget)
}

func (m *Machine) visitSession(s *session, t *task) {
	switch kind := t.Kind; {
	case kind == passNodeRestarted && s.Node == t.Subject:
		m.disconnect(s, "the node was restarted")
	case kind == passNodeDown && s.Node == t.Subject:
		s.noteStranded(&m.context)
		m.disconnect(s, "node is down")
	case kind == passFenceCancelled && s.attached():
		m.disconnect(s, "the switchover to another cluster was cancelled")
	case kind == passDisown && s.attached():
		m.detach(s, crashed)
	case kind == passVhostMoves && s.attached():
		s.tellDetached(&m.context, MovingReason(s.vhost.Name))
		m.detach(s, relocated)
	case kind == passVhostDeleted:
		s.tellDetached(&m.context, "vhost '"+s.vhost.Name+"' is deleted")
		m.endSession(s, closed)
	case kind == passShortenTimeout && s.vhost.Stopped == 0: // a move could miss the change, so startCopy repeats it
		s.shortenTimeout(&m.context, int64(t.Subject))
	case kind == passPromote:
		m.promoteSession(s, t.Subject)
	case kind == passRestartExpiry, kind == passFenceCancelled && s.exact():
		s.restartExpiry(&m.context)
	}
}

// disconnect detaches a session whose node cannot do so itself.
func (m *Machine) disconnect(s *session, reason string) {
	s.tellDetached(&m.context, reason)
	m.detach(s, crashed)
}

func (s *session) tellDetached(cx *context, reason string) {
	if !s.attached() {
		return
	}
	if e := s.emit(cx, EffectDetached, 0); e != nil {
		e.Text = reason
	}
}

// visitQueues continues an operation on all queues of a vhost, and reports whether it is finished.
func (m *Machine) visitQueues(v *vhost, t *task) (done bool) {
	for q := range v.queuesFrom(uint32(t.Cursor)) {
		if m.sliceSpent() {
			t.Cursor = uint64(q.ID)
			return false
		}
		m.steps += stepsVisit
		switch t.Kind {
		case passSpare:
			q.spare(&m.context)
		case passDoubt:
			q.doubt(&m.context)
		default:
			m.wake(q)
		}
	}
	return true
}

// wake restarts a queue's deliveries. During a deferred teardown, which cannot deliver, it leaves
// them to a Tick.
func (m *Machine) wake(q *queue) {
	m.steps += q.consumers.len()
	owed := q.consumers.has(func(c *consumer) bool { return c.Owed > 0 })
	if m.inTask() {
		if owed || q.stalled() {
			q.leaveBehind(&m.context)
		}
		return
	}
	q.wait(&m.context)
	if q.waiting || owed {
		m.steps += stepsRow // serve may have to leave the queue to a Tick
	}
	for c := range q.consumers.all() {
		if c.Owed > 0 {
			c.awaitResend(&m.context)
		}
	}
}
