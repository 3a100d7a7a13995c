package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

const (
	takenText     = "session taken over"
	contendedText = "session contended: connections with the same session id keep taking it over;" +
		" give each process an x-session-id of its own, or set x-session-incarnation to a random value at each start of the process"
)

// tellTaken tells a connection that it has lost its session to another one.
func (s *session) tellTaken(cx *context) {
	if e := s.emit(cx, EffectDetached, 0); e != nil {
		e.Command = entry.KindAttach
		e.Text = takenText
	}
}

// follow records that a newer client process has attached to the session, so that the earlier
// process is refused from now on.
func (s *session) follow(process string) {
	digest := processDigest(process)
	if process == "" || slices.Contains(s.Former, digest) {
		return
	}
	if len(s.Former) >= formerMax {
		s.Former = s.Former[1:]
		s.vhost.noteLimit(&s.vhost.reached.Incarnations, "a session of user", s.User)
	}
	s.Former = append(slices.Clip(s.Former), digest)
}

// noteTakeover records that the same client process has taken the session over, in case the old
// connection turns out to be alive.
func (s *session) noteTakeover(stamp int64) {
	if len(s.Takeovers) >= takeoversMax {
		s.Takeovers = slices.Delete(s.Takeovers, 0, 1)
	}
	s.Takeovers = append(s.Takeovers, takeover{Epoch: s.Epoch, Stamp: stamp})
}

// applyAnswered records that a session was taken from a connection that was still alive. If that
// happens too often, the session refuses takeovers for a while, because two connections would
// otherwise compete for it forever.
func (m *Machine) applyAnswered(x *entry.Answered) {
	s := m.session[x.Session]
	if s == nil {
		return
	}
	m.noteLiveRival(s)
	n := 0
	for i := range s.Takeovers {
		t := &s.Takeovers[i]
		if t.Epoch == x.Epoch {
			t.Answered = true
			m.touch(s)
		}
		if t.Answered && t.Stamp > m.header.Stamp-takeoverWindow {
			n++
		}
	}
	if n >= takeoversStorm {
		m.contend(s)
	}
}

// locked reports whether a session refuses attaches because two connections compete for it.
func (s *session) locked() bool {
	if s.attached() {
		return s.vhost.header.Stamp < s.Contended
	}
	return s.vhost.header.Stamp < s.lockedOutUntil()
}

// lockedOutUntil returns the time until which a session refuses attaches even without a connection. Only
// older feature levels do that.
func (s *session) lockedOutUntil() int64 {
	if s.vhost.has(feature.ContendedSessionStays) {
		return 0
	}
	return s.Contended
}

// noteRefusal records an attach that was refused in favour of the session's connection, which keeps a
// contended session for as long as its rival tries. s may be nil.
func (m *Machine) noteRefusal(s *session, x *entry.Attach, code Code) {
	if s == nil || !s.attached() || code == CodeNotAllowed {
		return
	}
	m.noteRival(s, s.Connection, x.Connection)
	m.noteLiveRival(s)
	if code == CodeResourceLocked && m.has(feature.ContendedSessionStays) {
		s.Contended = m.header.Stamp + contendedWait
		m.touch(s)
	}
}

// contend locks a session that two connections compete for. Older feature levels also detach it.
func (m *Machine) contend(s *session) {
	s.Contended = m.header.Stamp + contendedWait
	s.Takeovers = nil
	m.touch(s)
	if !s.attached() || m.has(feature.ContendedSessionStays) {
		return
	}
	if e := s.emit(&m.context, EffectDetached, 0); e != nil {
		e.Command = entry.KindAnswered
		e.Text = contendedText
	}
	m.detach(s, lost)
}
