package session

import (
	"cmp"
	"context"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

// attachEarly admits an anonymous client without waiting for the log, and reports whether it has.
// Even if not, the session's later steps may be answered early.
func (g *group) attachEarly(cmd *entry.AttachOwned, s *Session) bool {
	if cmd.Key != "" || s.fragments != nil {
		return false
	}
	e := &early{
		channels: map[uint16]channelUse{},
		failed:   map[uint16]bool{},
		holdings: core.HoldsPlace,
		progress: task.NewSignal(),
	}
	s.early = e
	attach := &entry.AttachEarly{AttachOwned: *cmd}
	preview := s.preview(attach.ProvisionalID(), entry.Append(nil, attach))
	if !preview.Supported {
		s.early = nil
	}
	// An ordinary attach waits for no standby. After an early one, closeEarly would wait for a held barrier.
	if !preview.OK || preview.Basis != 0 || s.hasLimits() {
		return false
	}
	request, try, err := g.attempt(s)
	if err != nil {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.attaching[request] == nil { // the node has just lost its registration
		return false
	}
	attach.Request = request
	e.attach = attach
	e.request = request
	e.attached = try.answer
	e.holdings = core.HoldsNothing
	s.id = attach.ProvisionalID()
	s.behind = true
	g.sessions[s.id] = s
	g.scheduleRecords(s)
	return true
}

// provisionalSessions returns the sessions that were admitted early and have no final id yet.
func (g *group) provisionalSessions() map[*Session]bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	sessions := map[*Session]bool{}
	for _, try := range g.attaching {
		if entry.IsProvisional(try.session.id) {
			sessions[try.session] = true
		}
	}
	return sessions
}

// replaceProvisional lists a session under the id that the state machine has given it. g.mu is
// held.
func (g *group) replaceProvisional(s *Session, id uint64) {
	if g.sessions[s.id] == s {
		g.sessions[id] = s
	}
	if applied := g.closing[s.id]; applied != nil {
		g.closing[id] = applied
	}
	delete(g.sessions, s.id)
	delete(g.closing, s.id)
}

// revokeProvisional closes a client that was admitted early, but did not get its session. g.mu is
// held.
func (g *group) revokeProvisional(s *Session, why *Error) {
	if g.sessions[s.id] == s {
		s.closed(why)
		delete(g.sessions, s.id)
	}
	g.ended(&Event{Kind: core.EffectDetached, Session: s.id, Text: why.Text})
}

// awaitSession waits until a submitted AttachEarly is applied. Otherwise it fails the session.
func (s *Session) awaitSession() {
	e, g := s.early, s.group
	if s.later {
		_ = s.submitRelaxed(nil, 0, false) // ends the delay; a failure also ends the attempt or its time
	}
	select {
	case err := <-e.attached:
		s.err = cmp.Or(s.err, err)
	case <-time.After(closeWait):
	}
	e.attached = nil
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.attaching[e.request] != nil || s.disconnected {
		s.failProvisional()
	}
}

// failProvisional drops the session's further commands. If its attach is applied later, that is
// undone. group.mu is held.
func (s *Session) failProvisional() {
	why := &Error{Code: core.CodeConnectionForced, Text: "the vhost's Raft leader has not recorded this connection: reconnect"}
	s.err = why
	delete(s.group.attaching, s.early.request)
	if entry.IsProvisional(s.id) {
		s.group.revokeProvisional(s, why)
	}
}

// closeEarly is Close for a session whose end concerns nobody else. It waits only for the session's
// earlier commands, and reports whether it has closed the session.
func (s *Session) closeEarly(deadline time.Time) bool {
	e, g := s.early, s.group
	if e == nil || s.n > 0 || e.askedN > 0 || s.hasLimits() || s.Flush() != nil {
		return false
	}
	for {
		g.mu.Lock()
		possible := s.mayBeEarly() && e.holdings == core.HoldsNothing
		settled := e.passed >= e.needed
		g.mu.Unlock()
		if !possible || time.Now().After(deadline) || s.endpoint.Ending() {
			return false
		}
		if settled {
			break
		}
		e.progress.Sleep(context.Background(), endingEvery)
	}
	if _, ok := g.forget(s, nil); !ok {
		return false
	}
	s.release()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.records = append(e.records, &entry.End{})
	g.mu.Lock()
	defer g.mu.Unlock()
	g.scheduleRecords(s)
	return true
}
