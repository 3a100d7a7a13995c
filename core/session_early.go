package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
)

// This file applies the records of requests that a node has answered before the log had them. See
// session/DESIGN.md.

// opened maps the provisional id of the batch's latest AttachEarly to its session's id.
type opened struct{ provisional, id uint64 }

func (m *Machine) applyAttachEarly(x *entry.AttachEarly) {
	before := m.header.Sessions
	m.applyAttach(&x.AttachOwned)
	if m.header.Sessions != before {
		m.opened = opened{x.ProvisionalID(), m.header.Sessions}
	}
}

// addressed returns the session with an id, which may be provisional, or nil.
func (m *Machine) addressed(id uint64) *session {
	switch {
	case !entry.IsProvisional(id):
	case m.resumed != nil: // the command was deferred in its session's line
		id = m.resumed.Session
	case id == m.opened.provisional:
		id = m.opened.id
	}
	return m.session[id]
}

func (m *Machine) applyAnsweredEarly(x *entry.AnsweredEarly) {
	s := m.sessionOf(&x.Ref)
	if s == nil {
		return
	}
	switch x.Command {
	case entry.KindChannelOpen:
		m.applyChannelOpen(&entry.ChannelOpen{Ref: x.Ref}, true)
	case entry.KindChannelClose:
		m.applyChannelClose(&entry.ChannelClose{Ref: x.Ref})
	case entry.KindConfirmSelect:
		m.applyConfirmSelect(&entry.ConfirmSelect{Ref: x.Ref, NoWait: true})
	case entry.KindQos:
		m.applyQos(&entry.Qos{Ref: x.Ref, Prefetch: x.Count, Global: x.Global}, true)
	case entry.KindQueueDeclare:
		s.counters().QueuesDeclared += uint64(x.Count)
		if h := s.channel(x.Channel); h != nil {
			h.noteDeclared(&m.context, x.Queue)
		}
	case entry.KindGet:
		q := s.vhost.queueByName[x.Queue]
		countersOfKind(s.counters(), q).GotEmpty += uint64(x.Count)
		if q != nil {
			q.counters.GotEmpty += uint64(x.Count)
		}
	}
}

// Holdings is the Count of the reply to an entry.Barrier, whose Request is the barrier's number. It
// says which requests of the session the node may answer before they are in the log. Each value
// includes the restrictions of the lower ones.
type Holdings uint32

// The values of Holdings.
const (
	// HoldsNothing means that the end of the session would concern no other client.
	HoldsNothing Holdings = iota
	// HoldsPlace means that the session's end must be applied before it is answered, for example to
	// free an exclusive queue.
	HoldsPlace
	// HoldsMessages means that a channel may have consumers, deliveries or a transaction.
	HoldsMessages
	// HoldsReplies means that replies wait for a standby, so that one may be early only if
	// the standby has all that it depends on.
	HoldsReplies
)

// barrierChannels is the number of channels up to which a Barrier examines them.
const barrierChannels = 64

func (m *Machine) applyBarrier(x *entry.Barrier) {
	s := m.sessionOf(&x.Ref)
	if s == nil {
		return
	}
	if e := s.emit(&m.context, EffectReply, 0); e != nil {
		e.Command = entry.KindBarrier
		e.Request = x.Number
		e.Count = uint32(m.holdings(s))
	}
}

func (m *Machine) holdings(s *session) Holdings {
	busy := func(h *channel) bool { return h.Tx || len(h.consumers) > 0 }
	switch {
	case m.waitsForStandby():
		return HoldsReplies
	case s.flying > 0 || len(s.channels) > barrierChannels || slices.ContainsFunc(s.channels, busy):
		return HoldsMessages
	case len(s.exclusive) > 0 || s.Sole || s.vhost.MaxConnections != none:
		return HoldsPlace
	case m.header.Relaxes: // logging the session's end makes its earlier commands durable
		return HoldsPlace
	}
	return HoldsNothing
}

func (m *View) waitsForStandby() bool {
	return m.link.Confirms != entry.GateOff || m.link.Guard.Holds()
}
