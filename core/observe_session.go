package core

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// This file explains the end of a session, which deletes its exclusive queues.

// clientID returns the id that a session's client has chosen, or "". s may be nil.
func (s *session) clientID() string {
	if s == nil {
		return ""
	}
	if id, isSubscriber := strings.CutPrefix(s.Key, entry.SubscriberPrefix); isSubscriber {
		return id
	}
	return s.ClientID
}

// ending records why a session ends.
func (o *observation) ending(s *session, by Actor, cause string) {
	text := "deleted with its exclusive queue, because " + cause
	if s.subscriber != nil {
		text = "deleted with its MQTT session, because " + cause
	}
	for _, q := range s.exclusive {
		if o.removals[q].kind != IncidentDeleted {
			o.removals[q] = removal{IncidentDeleted, by, text}
		}
	}
}

// replaced reports that a new connection does not resume the session that has its key.
func (o *observation) replaced(old, s *session, x *entry.Attach) {
	cause := "a new connection took over its client id, and the session had no expiry interval"
	switch {
	case old.subscriber == nil:
		cause = "its client asked for a new session"
	case x.Expect == entry.ExpectNew:
		cause = "a client connected with its client id and Clean Start (Clean Session in MQTT 3)"
	}
	o.ending(old, s.actor(0), cause)
}

// disconnected reports that a session ends with its connection.
func (o *observation) disconnected(s *session, how ending) {
	cause := "its client disconnected"
	switch how {
	case lost:
		cause = "its connection was lost"
	case crashed:
		cause = "its client's node went down, or the cluster failed over"
	case drained:
		cause = "the stop or drain of its node, or a switchover, closed its connection"
	case revoked:
		cause = "its user lost access"
	case relocated:
		cause = "a move of the vhost closed its connection"
	default:
	}
	if s.subscriber != nil {
		cause += ", and the session had no expiry interval (Clean Session in MQTT 3)"
	}
	o.ending(s, s.actor(0), cause)
}

func (o *observation) expired(s *session) {
	o.ending(s, Actor{}, fmt.Sprintf("the session expired: its client stayed away for longer than the expiry interval of %d s", s.Expiry))
}

// closed reports that an administrator or the broker closes a session, with the text for its client.
func (o *observation) closed(s *session, text string) {
	o.ending(s, Actor{}, "the session was closed ("+cmp.Or(text, "by the broker")+")")
}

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
