package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

func (m *Machine) applyUnreadable(x *entry.Unreadable) {
	s := m.sessionOf(&x.Ref)
	if s == nil || !m.has(feature.UnreadableDeliveries) {
		return
	}
	// An exact session resumes, and sends everything again. But without a lease, its no-ack deliveries would be
	// lost with the session if the message stayed unreadable.
	if s.exact() && !x.End && (s.noAck == 0 || s.leased()) {
		return
	}
	t := task{Kind: taskReturnUnsent, Subject: s.ID}
	if s.subscriber == nil && !m.returnUnsent(&t) {
		m.addTask(s.vhost, t, nil) // the session's end waits behind this task
	}
	if x.End || s.exact() {
		m.closeCleanly(s, drained, drained)
	} else {
		m.detach(s, drained)
	}
}

// returnUnsent returns a session's no-ack deliveries to their queues, from the task's channel and cursor on,
// and reports whether it has finished.
func (m *Machine) returnUnsent(t *task) (done bool) {
	s := m.session[t.Subject]
	if s == nil {
		return true
	}
	first, _ := s.searchChannel(t.Channel)
	for _, h := range s.channels[first:] {
		if h.Number != t.Channel {
			t.Channel = h.Number
			t.Cursor = 0
		}
		if !m.returnUnsentOf(h, t) {
			return false
		}
		m.steps += stepsVisit
	}
	return true
}

// returnUnsentOf is returnUnsent for one channel. A named session is parked at once, and its limit on
// deliveries bounds the work.
func (m *Machine) returnUnsentOf(h *channel, t *task) (done bool) {
	for tag := h.flight.Next(max(t.Cursor, 1)); tag != 0; tag = h.flight.Next(tag + 1) {
		if !h.session.named() && m.sliceSpent() {
			t.Cursor = tag
			return false
		}
		m.steps += stepsVisit
		if r := h.flight.Get(tag); r.Flags&flagNoAck != 0 && h.session.vhost.queueByID(r.Queue) != nil {
			m.undoDelivery(h, tag, flagRedelivered)
		}
	}
	return true
}
