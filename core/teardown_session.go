package core

import "slices"

// teardownSteps estimates the work of closing a channel, in steps.
func (h *channel) teardownSteps() int {
	return (h.flight.Len()+len(h.consumers))*stepsItem + len(h.Pending)*stepsCommand
}

func (s *session) channelSteps() (steps int) {
	for _, h := range s.channels {
		steps += h.teardownSteps()
	}
	return steps
}

func (h *channel) task(kind taskKind, how ending) task {
	return task{Kind: kind, Ending: how, Subject: h.Session, Channel: h.Number}
}

// closeChannel closes a channel and frees its number. If that exceeds the work budget, it is done
// in later Ticks.
func (m *Machine) closeChannel(h *channel) {
	if v := h.session.vhost; h.teardownSteps() > m.teardownRoom(v) {
		m.addTask(v, h.task(taskCloseChannel, h.closing()), nil)
		m.stopChannel(h)
		return
	}
	m.forget(h, h.session.awaitsWriter() && !h.Parked)
}

// failChannel rolls back a channel's transaction, removes its consumers and requeues its
// deliveries, at once or in later Ticks. Later commands for the channel are ignored.
func (m *Machine) failChannel(h *channel, how ending) {
	if v := h.session.vhost; h.teardownSteps() > m.teardownRoom(v) {
		m.addTask(v, h.task(taskFailChannel, how), nil)
		m.stopChannel(h)
		return
	}
	m.release(h, how, h.session.awaitsWriter())
	h.Dead = true
}

// stopChannel keeps the consumers of a channel from causing effects while its closing is deferred.
func (m *Machine) stopChannel(h *channel) {
	if h.Dead {
		return
	}
	m.reportChannelClosed(h)
	m.steps += len(h.consumers) * stepsVisit
	for _, c := range h.consumers {
		if c.queue.stream != nil && !c.Claim {
			c.endReading(&m.context)
			c.leavePosition(&m.context, readerLost)
		}
	}
	h.Dead = true
	m.touch(h)
}

// failAnonymous closes the channels of an anonymous session, at once or in later Ticks.
func (m *Machine) failAnonymous(s *session) {
	if s.channelSteps() > m.teardownRoom(s.vhost) {
		m.addTask(s.vhost, task{Kind: taskFailSession, Subject: s.ID}, nil)
		return
	}
	m.closeChannels(s, closed, s.awaitsWriter())
}

// endSession removes a session with its channels and exclusive queues. If that exceeds the work
// budget, it is done in later Ticks.
func (m *Machine) endSession(s *session, how ending) {
	room := m.teardownRoom(s.vhost) - s.channelSteps() - len(s.generated)*stepsRow - s.subscriber.teardownSteps()
	room -= s.transcript.teardownSteps()
	for i := 0; i < len(s.exclusive) && room >= 0; i++ {
		room = s.exclusive[i].roomAfter(room)
	}
	if room >= 0 {
		m.end(s, how)
		return
	}
	s.setClient(client{}) // a new connection may have its client id
	s.Left = 0
	s.Adopt = 0
	m.touch(s)
	m.addTask(s.vhost, task{Kind: taskEndSession, Subject: s.ID, Ending: how}, nil)
}

func (m *Machine) resumeSessionTask(s *session, t *task) (done bool) {
	switch t.Kind {
	case taskGiveUp:
		return !s.attached() || m.giveUpSlice(s, t)
	case taskFailSession:
		if done = m.emptyChannels(s, t.Ending, s.awaitsWriter()); done {
			m.closeChannels(s, t.Ending, s.awaitsWriter())
		}
	case taskEndSession:
		if done = m.emptyChannels(s, t.Ending, false) && m.releaseQueues(s, t); done {
			m.end(s, t.Ending)
		}
	default:
		h := s.channel(t.Channel)
		return h == nil || m.resumeChannelTask(h, t)
	}
	return done
}

func (m *Machine) resumeChannelTask(h *channel, t *task) (done bool) {
	switch keep := h.session.awaitsWriter() && !h.Parked; {
	case t.Kind == taskFindLate:
		return h.Dead || m.findLate(h, t)
	case !m.emptyChannel(h, t.Ending, keep):
		return false
	case t.Kind == taskCloseChannel:
		m.forget(h, keep)
	default:
		m.release(h, t.Ending, keep)
	}
	return true
}

func (m *Machine) emptyChannels(s *session, how ending, keep bool) (done bool) {
	for _, h := range s.channels {
		if (len(h.Pending) > 0 || !h.emptied(keep)) && (m.sliceSpent() || !m.emptyChannel(h, how, keep)) {
			return false
		}
	}
	return true
}

// emptyChannel rolls back a channel's transaction, requeues its deliveries, oldest first, and
// removes its consumers. It stops when the work budget is spent, and reports whether nothing is
// left. keep is as for release.
func (m *Machine) emptyChannel(h *channel, how ending, keep bool) (done bool) {
	if !h.Dead || len(h.Pending)+len(h.Settled) > 0 {
		m.stopChannel(h)
		m.rollback(h)
	}
	return m.requeueAndCancel(h, how, keep)
}

// requeueAndCancel is emptyChannel without the transaction.
func (m *Machine) requeueAndCancel(h *channel, how ending, keep bool) (done bool) {
	m.cause = causes[how]
	for tag := h.flight.Next(1); tag != 0 && !m.sliceSpent(); tag = h.flight.Next(tag + 1) {
		if !h.keeps(tag, keep) { // a kept delivery is not charged, or no slice might get past them
			m.giveBack(h, tag, m.outcome(how))
		}
	}
	m.cause = ""
	for len(h.consumers) > 0 && !m.sliceSpent() {
		newest := slices.Clone(h.consumers[max(len(h.consumers)-m.batchItems(), 0):])
		m.removeConsumers(newest, slices.Backward(newest))
		m.deleteLeft(newest, how)
	}
	return h.emptied(keep)
}

// emptied reports whether an ending channel has no consumer, and only the deliveries that it keeps.
func (h *channel) emptied(keep bool) bool {
	for tag := h.flight.Next(1); tag != 0; tag = h.flight.Next(tag + 1) {
		if !h.keeps(tag, keep) {
			return false
		}
	}
	return len(h.consumers) == 0
}

// batchItems is the number of objects that a teardown may remove without checking its work budget.
func (g *groupWide) batchItems() int { return max(g.budget.slice/4/stepsItem, 1) }

// releaseQueues deletes a session's exclusive queues and unlinks it from its server-named ones. It
// stops when the work budget is spent, and reports whether none is left.
func (m *Machine) releaseQueues(s *session, t *task) (done bool) {
	var gone []*queue
	for len(s.exclusive) > 0 && !m.sliceSpent() {
		q := s.exclusive[len(s.exclusive)-1]
		if !m.shrinkQueue(q, t) {
			break
		}
		m.dissolveQueue(q)
		gone = append(gone, q)
	}
	s.vhost.unlistQueues(&m.context, gone)
	for len(s.exclusive) == 0 && len(s.generated) > 0 && !m.sliceSpent() {
		m.unnamed(s.generated[len(s.generated)-1])
	}
	return len(s.exclusive)+len(s.generated) == 0
}
