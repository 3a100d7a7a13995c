package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// This file reports the incidents that only the messages of subscriber sessions have.

// observeStopped reports a publish that ends before it is routed.
func (m *Machine) observeStopped(h *channel, x *entry.Publish, loc message.Loc, kind IncidentKind, text string) {
	if m.observer != nil {
		m.observePublish(h, x, loc)
		m.observer.routing(kind, h.session.vhost, nil, text)
	}
}

func (x *storedMessage) incident(kind IncidentKind) Incident {
	return Incident{Kind: kind, Content: Content{Number: heldBack | x.Version, Loc: x.Loc, Size: x.Size, Parts: x.Parts}}
}

// observeUnretained reports the end of a retained message. x may be nil.
func (m *Machine) observeUnretained(x *storedMessage, kind IncidentKind, text string) {
	if o := m.observer; o != nil && x != nil && o.wants(x.vhost, nil, x.incident(kind)) {
		o.explain(Actor{}, "%s", text)
	}
}
