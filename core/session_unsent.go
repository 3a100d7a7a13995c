package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A no-ack delivery leaves its queue for good only when it has reached the socket. Its node reports that with
// entry.Written, and completes those reports before the connection's End or Detach. The remaining deliveries
// then return. A channel that ends before its connection keeps them until entry.Unsent, because the node may
// still be writing. If a session ends without its node's word, the deliveries that were not reported repeat.

// awaitsWriter reports whether an ending channel keeps the no-ack deliveries of a session that is still connected.
func (s *session) awaitsWriter() bool {
	return s.noAck > 0 && s.vhost.has(feature.UnsentDeliveriesReturn)
}

// mayRepeatNoAck reports whether a no-ack delivery returns to its queue although it may have been sent. MQTT's QoS 0
// forbids a repeat. A sidecar writes all deliveries before it answers its application's close.
func (s *session) mayRepeatNoAck() bool {
	return s.subscriber == nil && !(s.exact() && s.transcript.Clean) && s.vhost.has(feature.UnsentDeliveriesReturn)
}

// dropReceived ends the deliveries that an exact session's ended channel has kept. Its application has them, because it
// uses the number again.
func (m *Machine) dropReceived(h *channel) {
	for tag := h.flight.Next(1); tag != 0 && h.session.exact() && h.session.awaitsWriter(); tag = h.flight.Next(tag + 1) {
		m.drop(h, tag)
	}
}

// endedChannel returns a command's channel if that has ended, and may have kept no-ack deliveries.
func (m *Machine) endedChannel(r *entry.Ref) *channel {
	if s := m.sessionOf(r); s != nil && s.awaitsWriter() {
		if h := s.channel(r.Channel); h != nil && h.Dead && h.flight.Len() > 0 && (!h.Parked || s.Failed) {
			return h
		}
	}
	return nil
}

// awaitsOvertaken reports whether a channel has the no-ack deliveries of a subscriber's connection that was taken over.
func (h *channel) awaitsOvertaken() bool {
	resumed := func(c *consumer) bool { return !c.Claim }
	return h.session.subscriber != nil && h.Number == entry.ChannelBestEffort && h.session.awaitsWriter() &&
		len(h.consumers) > 0 && !slices.ContainsFunc(h.consumers, resumed)
}

// abandonReport takes a channel's deliveries for written if it awaits an overtaken connection, because QoS 0 forbids a repeat.
func (m *Machine) abandonReport(h *channel) {
	if h.awaitsOvertaken() {
		m.noteWritten(h, h.LastTag)
	}
}

// overtakenChannel returns the channel of a command from an earlier connection, if that awaits the command.
func (m *Machine) overtakenChannel(r *entry.Ref) *channel {
	if s := m.session[r.Session]; s != nil && r.Epoch < s.Epoch && !s.vhost.suspended() {
		if h := s.channel(r.Channel); h != nil && h.awaitsOvertaken() {
			m.payer = s.vhost
			return h
		}
	}
	return nil
}

// forgetIfWritten removes a channel that was kept only for its no-ack deliveries, once none is left. A failed
// channel of an exact session stays, because a resumed connection must know it.
func (m *Machine) forgetIfWritten(h *channel) {
	if h.Dead && !h.Parked && h.flight.Len() == 0 && (h.Closed || !h.session.exact()) && m.has(feature.UnsentDeliveriesReturn) {
		m.forget(h, false)
	}
}

func (m *Machine) applyUnsent(x *entry.Unsent) {
	// A drained connection's Detach may never come, because its vhost moves or its node stops first.
	if s := m.sessionOf(&x.Ref); s != nil && s.Draining == entry.PauseAll {
		m.returnBestEffort(s)
	}
	if h := m.overtakenChannel(&x.Ref); h != nil {
		m.returnBestEffort(h.session)
	}
	h := m.endedChannel(&x.Ref)
	if h == nil || h.Parked || h.session.exact() {
		return
	}
	m.noteWritten(h, min(x.Written, h.LastTag))
	t := h.task(taskReturnUnsent, detached)
	if h.session.vhost.tearingDown() || !m.returnUnsent(&t) { // the channel's consumers must end first
		m.addTask(h.session.vhost, t, nil)
	}
}

// returnBestEffort returns a subscriber session's no-ack deliveries, because its node has reported all that it wrote.
func (m *Machine) returnBestEffort(s *session) {
	if s.subscriber != nil && s.awaitsWriter() {
		m.returnNoAck(s)
	}
}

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
// and reports whether it has finished. With the ending detached, the task is for one channel, which has ended.
func (m *Machine) returnUnsent(t *task) (done bool) {
	s := m.session[t.Subject]
	if s == nil {
		return true
	}
	if t.Ending == detached {
		h := s.channel(t.Channel)
		if h != nil && m.returnUnsentOf(h, t) {
			m.forgetIfWritten(h)
			return true
		}
		return h == nil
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
		if r := h.flight.Get(tag); r.Flags&flagNoAck != 0 && (t.Ending == detached || h.session.vhost.queueByID(r.Queue) != nil) {
			m.undoDelivery(h, tag, flagRedelivered)
		}
	}
	return true
}
