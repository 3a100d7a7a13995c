package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
)

const (
	takenText     = "session taken over"
	contendedText = "session contended: connections with the same session id keep taking it over;" +
		" give each process an x-session-id of its own, or set x-session-incarnation to a random value at each start of the process"
)

// tellTaken tells a connection that it has lost its session to another one.
func (m *Machine) tellTaken(s *session) {
	if e := m.emit(s, EffectDetached, 0); e != nil {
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
// happens too often, the session refuses all attaches for a while, because two connections would
// otherwise compete for it forever.
func (m *Machine) applyAnswered(x *entry.Answered) {
	s := m.session[x.Session]
	if s == nil {
		return
	}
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

// contend detaches a session that two connections compete for, and refuses all attaches for
// contendedWait.
func (m *Machine) contend(s *session) {
	s.Contended = m.header.Stamp + contendedWait
	s.Takeovers = nil
	m.touch(s)
	if !s.attached() {
		return
	}
	if e := m.emit(s, EffectDetached, 0); e != nil {
		e.Command = entry.KindAnswered
		e.Text = contendedText
	}
	m.detach(s, lost)
}
