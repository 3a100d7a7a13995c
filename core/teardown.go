package core

import (
	"math"

	"github.com/understudy-mq/understudy/core/entry"
)

// A channel, session, queue or exchange that holds too much to be ended by one command is torn down
// in Ticks. The command is answered as usual, and leaves a row in the teardown line of its vhost's
// backlog. Until that line is empty, the vhost's other commands wait and its queues deliver nothing,
// so no client sees the work half done. A teardown belongs to no attachment: it always finishes.

// teardownLine is the last line of a backlog. No session has the id. Its commands only name an object:
// a ChannelClose a channel to forget, a Recover one to release, a SessionClose, QueueDelete or
// ExchangeDelete the object to remove.
const teardownLine = math.MaxUint64

// stepsItem estimates the teardown of a binding, consumer or queue, and of a delivery, which may
// become a delayed message.
const stepsItem = stepsObject + stepsRow

func (v *vhost) tearingDown() bool {
	return len(v.backlog) > 0 && v.backlog[len(v.backlog)-1][0].Session == teardownLine
}

// teardownRoom is how many steps the command at hand may still spend on a teardown.
func (m *Machine) teardownRoom() int {
	if !m.header.guarded() {
		return math.MaxInt
	}
	return m.budget.teardown - m.steps
}

func (m *Machine) tearDownLater(v *vhost, cmd entry.Command, how ending) {
	m.enterBacklog(v, backlogRow{Session: teardownLine, Command: entry.Append(nil, cmd), Ending: uint8(how)})
}

func (h *channel) teardownSteps() int { return (h.flight.Len() + len(h.consumers)) * stepsItem }

func (h *channel) ref() entry.Ref {
	return entry.Ref{Session: h.Session, Epoch: h.session.Epoch, Channel: h.Number}
}

func (s *session) channelSteps() (steps int) {
	for _, h := range s.channels {
		steps += h.teardownSteps()
	}
	return steps
}

// closeChannel is forget, at once or in Ticks.
func (m *Machine) closeChannel(h *channel) {
	if h.flight.Len()*stepsItem <= m.teardownRoom() {
		m.forget(h)
		return
	}
	m.tearDownLater(h.session.vhost, &entry.ChannelClose{Ref: h.ref()}, h.closing())
	m.stopChannel(h, h.closing())
}

// failChannel is release, at once or in Ticks. Commands for the channel do nothing from here on.
func (m *Machine) failChannel(h *channel, how ending) {
	if h.flight.Len()*stepsItem <= m.teardownRoom() {
		m.release(h, how)
		h.Dead = true
		return
	}
	m.tearDownLater(h.session.vhost, &entry.Recover{Ref: h.ref()}, how)
	m.stopChannel(h, how)
}

// stopChannel ends a channel's transaction and consumers, so that its client hears no more of it.
func (m *Machine) stopChannel(h *channel, how ending) {
	m.deleteLeft(m.endConsumers(h), how)
	h.Dead = true
	m.touch(h)
}

// endSession is end, at once or in Ticks.
func (m *Machine) endSession(s *session, how ending) {
	room := m.teardownRoom() - s.channelSteps() - len(s.exclusive)*stepsItem
	for i := 0; i < len(s.exclusive) && room >= 0; i++ {
		room = roomAfter(room, s.exclusive[i].bindings)
	}
	if room >= 0 {
		m.end(s, how)
		return
	}
	s.setClient(client{}) // a new connection may have its client id
	s.Left, s.Adopt = 0, 0
	m.touch(s)
	m.tearDownLater(s.vhost, &entry.SessionClose{Session: s.ID}, how)
}

// deleteQueueLater leaves the deletion of a queue to Ticks if it is over budget, and reports whether it has.
func (m *Machine) deleteQueueLater(q *queue) bool {
	if roomAfter(m.teardownRoom(), q.bindings) >= 0 {
		return false
	}
	m.steps += len(q.bindings) * stepsOrder
	m.tearDownLater(q.vhost, &entry.QueueDelete{Name: q.Name}, closed)
	return true
}

// deleteExchangeLater is deleteQueueLater for an exchange.
func (m *Machine) deleteExchangeLater(v *vhost, x *exchange) bool {
	if roomAfter(m.teardownRoom(), x.from, x.to) >= 0 {
		return false
	}
	m.steps += (len(x.from) + len(x.to)) * stepsOrder
	m.tearDownLater(v, &entry.ExchangeDelete{Name: x.Name}, closed)
	return true
}

// resumeTeardown does one slice of a teardown, and reports whether that was the last. The object may
// be gone already, but no other can have taken its name: declares wait.
func (m *Machine) resumeTeardown(waiting *backlogged) (done bool) {
	m.begin()
	v, how := waiting.vhost, ending(waiting.Ending)
	m.payer = v
	cmd, _, _ := entry.Next(waiting.Command) // tearDownLater has encoded it
	switch x := cmd.(type) {
	case *entry.ChannelClose:
		return m.tearDownChannel(&x.Ref, how, m.forget)
	case *entry.Recover:
		return m.tearDownChannel(&x.Ref, how, func(h *channel) { m.release(h, how) })
	case *entry.SessionClose:
		s := m.session[x.Session]
		return s == nil || m.tearDownSession(s, how)
	case *entry.QueueDelete:
		if q := v.queueByName[x.Name]; q != nil {
			if !m.unbindSlice(v, q, q.bindings, nil) {
				return false
			}
			m.deleteQueue(q)
		}
	case *entry.ExchangeDelete:
		if e := v.exchange[x.Name]; e != nil {
			if !m.unbindSlice(v, e, e.to, e.from) {
				return false
			}
			m.deleteExchange(v, e)
		}
	}
	return true
}

func (m *Machine) tearDownChannel(r *entry.Ref, how ending, finish func(*channel)) (done bool) {
	s := m.session[r.Session]
	if s == nil || s.channel(r.Channel) == nil {
		return true
	}
	h := s.channel(r.Channel)
	if done = m.returnSlice(h, how); done {
		finish(h)
	}
	return done
}

// returnSlice gives back a channel's oldest deliveries, and reports whether none is left.
func (m *Machine) returnSlice(h *channel, how ending) bool {
	m.cause = causes[how]
	for tag := h.flight.Next(1); tag != 0 && !m.sliceSpent(); tag = h.flight.Next(tag + 1) {
		m.giveBack(h, tag, m.outcome(how))
	}
	m.cause = ""
	return h.flight.Len() == 0
}

func (m *Machine) tearDownSession(s *session, how ending) (done bool) {
	for _, h := range s.channels {
		if h.teardownSteps() == 0 {
			continue
		}
		if m.stopChannel(h, how); !m.returnSlice(h, how) || m.sliceSpent() {
			return false
		}
	}
	var gone []*queue
	for len(s.exclusive) > 0 && !m.sliceSpent() {
		q := s.exclusive[len(s.exclusive)-1]
		if !m.unbindSlice(s.vhost, q, q.bindings, nil) {
			break
		}
		m.dissolveQueue(q)
		gone = append(gone, q)
	}
	if m.unlistQueues(s.vhost, gone); len(s.exclusive) > 0 {
		return false
	}
	m.end(s, how)
	return true
}

// endTeardown has a vhost's queues deliver again once its last teardown is finished.
func (m *Machine) endTeardown(v *vhost) {
	if v.unbinding = nil; v.tearingDown() {
		return
	}
	m.steps += len(v.queues)
	for _, q := range v.queues {
		if q.first != nil {
			m.wait(q)
		}
	}
	m.serve()
}
