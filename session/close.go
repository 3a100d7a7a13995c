package session

import (
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// closeWait bounds the wait of Close for a group that neither applies the end nor drops the node.
const closeWait = 10 * time.Second

// End closes the session cleanly, without waiting. No events follow.
func (s *Session) End() { s.leave(&entry.End{}, nil, s.Flush) }

// EndLater is End for a session that holds nothing. Its end may wait a few milliseconds, to share a log entry.
func (s *Session) EndLater() { s.leave(&entry.End{}, nil, s.FlushLater) }

// Detach reports that the session's connection is lost. No events follow.
func (s *Session) Detach() {
	if s.detachDeferred {
		s.finishWriting()
		s.releaseWithheld(func(uint16) bool { return true })
		return
	}
	s.leave(&entry.Detach{}, nil, s.Flush)
}

// Close is End, but returns nil only once the session's earlier commands, such as acknowledgements,
// are on a majority's disks. Otherwise it returns an *Error, and they may be lost.
func (s *Session) Close() error {
	end := time.Now().Add(closeWait)
	if s.closeEarly(end) {
		return nil
	}
	applied := make(chan *Error, 1)
	if !s.leave(&entry.End{}, applied, s.Flush) {
		return unconfirmedClose("the session has already ended")
	}
	defer s.group.stopWaiting(s, applied)
	if s.err != nil {
		return unconfirmedClose(s.err.Error())
	}
	for time.Now().Before(end) && !s.endpoint.Ending() {
		select {
		case why := <-applied:
			if why != nil {
				return unconfirmedClose(why.Text)
			}
			return nil
		case <-time.After(endingEvery):
		}
	}
	return unconfirmedClose("the vhost's Raft leader does not respond")
}

func unconfirmedClose(cause string) error {
	return &Error{Code: core.CodeConnectionForced, Text: "the last acknowledgements and publishes may be lost: " + cause}
}

// leave submits the attachment's last command, and reports whether the session was still attached.
// applied, if it is not nil, then gets the result.
func (s *Session) leave(cmd entry.Addressed, applied chan *Error, flush func() error) bool {
	s.releaseWithheld(func(uint16) bool { return true })
	registration, ok := s.group.forget(s, applied)
	s.pause.set(false) // a removed session gets no effect that could end the pause
	if !ok {
		s.reportUnanswered()
		return false
	}
	defer s.release()
	s.finishWriting()
	if s.willRevoked.Load() {
		s.Do(&entry.SubscriberUpdate{CancelWill: true})
	}
	s.reportUnreadable(cmd)
	s.reportRevoked()
	if s.isAbandoned() {
		s.appendCommand(&entry.Abandoned{})
	}
	s.Do(cmd)
	if flush() != nil { // the other commands are lost, but the end of the attachment must not be
		go s.group.insist(registration, entry.Append(nil, cmd))
	}
	return true
}

// forget removes a session and returns the current registration. ok is false if the session was
// already removed.
func (g *group) forget(s *Session, applied chan *Error) (registration uint64, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sessions[s.id] != s {
		return 0, false
	}
	delete(g.sessions, s.id)
	s.abandonDrain()
	if applied != nil {
		g.closing[s.id] = applied
	}
	return g.registration, true
}

func (g *group) stopWaiting(s *Session, applied chan *Error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closing[s.id] == applied {
		delete(g.closing, s.id)
	}
}

// ended wakes a waiting Close if e ends the attachment of a session that has already been removed
// from the group. g.mu is held.
func (g *group) ended(e *Event) {
	switch applied := g.closing[e.Session]; {
	case applied == nil:
		return
	case e.Kind == core.EffectReply && e.Command == entry.KindEnd:
		applied <- nil
	case e.Kind == core.EffectDetached:
		applied <- &Error{Text: e.Text}
	default:
		return
	}
	delete(g.closing, e.Session)
}
