package session

import "github.com/understudy-mq/understudy/core/entry"

// A worker stores its result, and may wait for the confirm or the commit, before it settles its job. If its publishes waited
// like any others, a full vhost could never be emptied.

// resultBytes is what a client that consumes may publish beyond its vhost's credit, between two of its settlements. One
// message always passes. WorkerBytes limits all workers together.
const resultBytes = 256 << 10

// work says whether a session is a worker. It belongs to the goroutine that encodes the session's commands.
type work struct {
	consumes  bool
	published int // the bytes since its last settlement
}

// works reports whether the session may publish a result. s may be nil.
func (s *Session) works() bool { return s != nil && s.work.consumes && s.work.published < resultBytes }

// noteWork follows a command other than a publish.
func (s *Session) noteWork(kind entry.Kind) {
	switch kind {
	case entry.KindSettle, entry.KindModify: // also the first command of a session that has resumed
	case entry.KindDischarge:
		if !s.work.consumes {
			return
		}
	case entry.KindConsume, entry.KindGet, entry.KindSubscribe:
		if s.work.consumes {
			return
		}
	default:
		return
	}
	waited := !s.works()
	s.work = work{consumes: true}
	if m := s.meter; waited && m != nil && m.flow.overBudget(m.vhost) != nil { // its next result may be withheld already
		m.flow.mu.Lock()
		defer m.flow.mu.Unlock()
		m.notify()
	}
}

// Serve tells the Intake the client's session, which counts only if it is a *Session.
func (in *Intake) Serve(session any) { in.session, _ = session.(*Session) }

// takesResult reports whether the client's publishes pass as a worker's, although its vhost has no credit.
func (in *Intake) takesResult() bool {
	w := in.flow.waits.Load()
	if w == nil || !in.session.works() || w.outage(in.vhost) != "" {
		return false
	}
	m := w.budgets[in.vhost].meter
	if m != nil && m.reason(WorkerBytes) != "" {
		m.refusedWorker.Store(true)
		return false
	}
	return m != nil
}
