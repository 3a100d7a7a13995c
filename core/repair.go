package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/internal/feature"
)

// This file applies an operator's commands for single messages. Each finds its message by a binary
// search, and changes no other message.

func (m *Machine) applyRemove(x *entry.Remove) {
	h := m.channelOf(&x.Ref)
	if h == nil || !m.has(feature.MessageRepair) {
		return
	}
	q, code, text := m.findToUse(h, x.Queue)
	if code == CodeOK && q.stream != nil {
		code, text = CodeNotImplemented, "a stream keeps its messages: "+q.vhost.named("queue", q.Name)
	}
	if code != CodeOK {
		m.refuse(h, x.Kind(), code, text)
		return
	}
	m.steps += stepsSeek + (q.ready.Count()-1)*stepsVisit
	removed := 0
	if r, ok := q.ready.Take(&m.queuePool, x.Number); ok {
		m.observeRemoval(h, q, &r, "removed from its queue")
		q.taken(&m.context, &r)
		m.dropMessage(q, &r)
		q.wait(&m.context) // an expired message may have reached the head
		removed = 1
	}
	m.replyRepaired(h, x.Kind(), q.Name, removed, 0)
}

// dropMessage ends a message that has left its queue and goes nowhere.
func (m *Machine) dropMessage(q *queue, r *ready.Ref) {
	q.vhost.ends(&m.context, StepDropped, r, q.ID, "")
	m.dispose(q.vhost, q, r)
}

func (m *Machine) applyDelayEnd(cmd *entry.DelayEnd) {
	h := m.channelOf(&cmd.Ref)
	if h == nil || !m.has(feature.MessageRepair) {
		return
	}
	var q *queue
	if cmd.Queue != "" {
		var code Code
		var text string
		if q, code, text = m.findToUse(h, cmd.Queue); code != CodeOK {
			m.refuse(h, cmd.Kind(), code, text)
			return
		}
	}
	m.steps += stepsSeek
	ended := 1
	switch x := m.openDelayed(h.session.vhost, cmd.Delay); {
	case !cmd.Release && x.isLetterOf(&m.context, q):
		m.observeRemoval(h, q, new(x.ref()), "removed while it was "+x.purpose())
		m.endLetter(q, x)
		m.dropMessage(q, new(x.ref()))
	case x == nil || !x.isNamedBy(cmd, q):
		ended = 0
	case cmd.Release:
		m.releaseDelayed(h, q, x)
	default:
		m.cancelDelayed(h, q, x)
	}
	m.replyRepaired(h, cmd.Kind(), cmd.Queue, ended, 0)
}

func (x *delayed) number() uint64 { return x.ID }

// isLetterOf reports whether x is a dead letter that waits in q, and that an operator may take. Both may be nil.
func (x *delayed) isLetterOf(cx *context, q *queue) bool {
	return q != nil && x != nil && x.holdingState() == HoldingLetter && x.Queue == q.ID && cx.has(feature.WaitingLetterRepair)
}

// endLetter ends the wait of a dead letter that an operator takes from its queue.
func (m *Machine) endLetter(q *queue, x *delayed) {
	x.end(&m.context)
	m.wakeAfterRead(q)
}

// isNamedBy reports whether a message waits where the command says. q is the command's queue, or nil.
func (x *delayed) isNamedBy(cmd *entry.DelayEnd, q *queue) bool {
	if q != nil {
		return x.holdingState().isDelayInQueue() && x.Queue == q.ID
	}
	return x.holdingState() == HoldingDelayed && x.Exchange == cmd.Exchange && x.Annotations.Key == cmd.Key
}

// releaseDelayed makes a message due. Its timer then routes or enqueues it like any other, within the
// budget of a Tick.
func (m *Machine) releaseDelayed(h *channel, q *queue, x *delayed) {
	m.observeRepair(h, q, Incident{Kind: IncidentDelayed, Content: x.content(x.vhost)}, "released from its delay")
	x.Until = min(x.Until, m.header.Stamp)
	m.touch(x)
}

// cancelDelayed deletes a delayed message. q is nil for a message at a delayed exchange.
func (m *Machine) cancelDelayed(h *channel, q *queue, x *delayed) {
	m.observeRepair(h, q, Incident{Kind: IncidentDeleted, Content: x.content(x.vhost)}, "cancelled while it was "+x.purpose())
	x.end(&m.context)
	if q != nil {
		m.dropMessage(q, new(x.ref()))
		return
	}
	x.strays(&m.context)
	m.live.RemoveParts(x.Parts)
	m.live.Remove(uint64(x.Loc), x.Size)
}

// observeRemoval reports that a channel's user has removed a message from its queue.
func (m *Machine) observeRemoval(h *channel, q *queue, r *ready.Ref, text string) {
	kind := IncidentDeleted
	if t := h.session.tally(); t != nil && t.Purges {
		kind, text = IncidentPurged, "purged"
	}
	m.observeRepair(h, q, q.vhost.incidentOf(kind, r), text)
}

// observeRepair reports an incident that a channel's user has caused. q may be nil.
func (m *Machine) observeRepair(h *channel, q *queue, x Incident, text string) {
	if o := m.observer; o != nil && o.wants(h.session.vhost, q, x) {
		o.explain(h.session.actor(0), "%s", text)
	}
}
