package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

func (m *Machine) applyUnreadable(x *entry.Unreadable) {
	s := m.sessionOf(&x.Ref)
	if s == nil || !m.has(feature.UnreadableDeliveries) || (s.exact() && !x.End) { // an exact session sends everything again
		return
	}
	if h := s.channel(x.Channel); h != nil && s.subscriber == nil && !s.exact() {
		m.returnUnsent(h, x.Tag)
	}
	if x.End {
		m.closeCleanly(s, drained, drained)
	} else {
		m.detach(s, drained)
	}
}

// returnUnsent returns a channel's no-ack deliveries from a tag on to their queues, as far as the work budget allows.
func (m *Machine) returnUnsent(h *channel, first uint64) {
	for tag := h.flight.Before(h.LastTag); tag >= max(first, 1) && m.teardownRoom(h.session.vhost) >= 0; tag = h.flight.Before(tag - 1) {
		m.steps += stepsVisit
		if r := h.flight.Get(tag); r.Flags&flagNoAck == 0 || h.session.vhost.queueByID(r.Queue) == nil {
			continue
		}
		r, q := m.takeFlight(h, tag)
		r.Flags = r.Flags&^flagNoAck | flagRedelivered
		if m.observer != nil {
			m.observer.returned(h, q, r, TroubleConnection)
		}
		m.enqueue(q, r.Ref)
	}
}
