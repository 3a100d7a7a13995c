package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A drain pauses deliveries before a planned disconnect, so that clients can finish their jobs. A node
// pauses its own sessions, a switchover a whole group, and a move its vhost.

// temporary reports whether a queue may end with the connection of its consumer.
func (q *queue) temporary() bool { return q.Owner != 0 || (q.AutoDelete && !q.Durable) }

// drains reports whether a drain keeps a queue's messages from a session.
func (s *session) drains(q *queue) bool {
	return s.Draining != entry.PauseNone && (s.Draining == entry.PauseAll || !q.temporary())
}

// handsOver reports whether a switchover or a vhost's move keeps a queue's messages from all clients.
func (m *Machine) handsOver(q *queue) bool {
	if !m.fence.Holds() && q.vhost.Phase == entry.CopyServing {
		return false
	}
	return m.fence.Fenced || q.vhost.suspended() || !q.temporary() || !m.has(feature.Drain)
}

// pausesGet reports whether a drain makes a queue look empty to a session.
func (m *Machine) pausesGet(s *session, q *queue) bool {
	if !m.has(feature.Drain) {
		return m.fence.Holds()
	}
	return (m.handsOver(q) || s.drains(q)) && !s.exact() // an exact session takes its deliveries along
}

// unlessDrained returns how, or else drained if a drain has closed the session's connection.
func (s *session) unlessDrained(how ending) ending {
	if s.Draining == entry.PauseAll && (how == lost || how == crashed) {
		return drained
	}
	return how
}

func (m *Machine) applyDrain(x *entry.Drain) {
	s := m.sessionOf(&x.Ref)
	if s == nil || !m.has(feature.Drain) {
		return
	}
	if pause := min(x.Pause, entry.PauseAll); pause > s.Draining {
		s.Draining = pause
		s.awaitConsumers(&m.context) // the client may close its connection by itself
		m.touch(s)
	}
	unsettled, autoAck := s.countJobs(&m.context)
	if e := s.emit(&m.context, EffectReply, 0); e != nil {
		e.Command = entry.KindDrain
		e.Count = uint32(max(unsettled, 0))
		e.NoAck = autoAck
	}
}

// countJobs returns the contents of the reply to an entry.Drain. It leaves out the deliveries that the
// present connection has not received.
func (s *session) countJobs(cx *context) (unsettled int, autoAck bool) {
	unsettled = int(s.flying - s.noAck)
	for _, h := range s.channels {
		cx.steps += (1 + len(h.consumers)) * stepsVisit
		if h.Dead {
			if h.Parked || !s.awaitsWriter() { // any other has only no-ack deliveries
				unsettled -= h.flight.Len()
			}
			continue
		}
		unsettled -= int(h.Owed + h.OwedGets)
		for _, c := range h.consumers {
			autoAck = autoAck || c.NoAck
			if c.queue.temporary() && s.Draining != entry.PauseAll {
				unsettled -= int(c.InFlight - c.Owed)
			}
		}
	}
	return unsettled, autoAck
}
