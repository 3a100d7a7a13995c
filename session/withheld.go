package session

import (
	"slices"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// Delivery identifies a delivery within its session.
type Delivery struct {
	Channel  uint16
	Tag      uint64
	Consumer string // "" for a get
}

// releaseWithheld requeues the deliveries that still wait for a standby on channels that are about
// to close. The client never saw them, so they must not count toward a delivery limit: otherwise a
// client that times out and reconnects while the standby is away would destroy messages. A named
// session keeps its deliveries for its next connection.
func (s *Session) releaseWithheld(on func(channel uint16) bool) {
	if s.group.withheld == nil || s.grant.Named {
		return
	}
	list := s.group.withheld(s.home.Group, s.id, on)
	cancelled := map[Delivery]bool{}
	for _, d := range list { // cancel first, or the consumers would get the requeued messages again
		if d.Tag = 0; d.Consumer != "" && !cancelled[d] {
			cancelled[d] = true
			s.Do(&entry.Cancel{Ref: entry.Ref{Channel: d.Channel}, Tag: d.Consumer, NoWait: true})
		}
	}
	for _, d := range slices.Backward(list) {
		s.Settle(d.Channel, entry.Released, false, d.Tag, d.Tag)
	}
}

// Connected reports whether a session of a group has a connection to this node that takes events.
func (b *Broker) Connected(id, session uint64) bool {
	g := b.group(id)
	if g == nil {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.sessions[session]
	return s != nil && !s.cut
}

// VhostOf returns the vhost of the session that an event is for, or "" if the session is not
// attached to this node and the event does not attach it.
func (b *Broker) VhostOf(id uint64, e *Event) string {
	g := b.group(id)
	if g == nil {
		return ""
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if s := g.sessions[e.Session]; s != nil {
		return s.vhost
	}
	if try := g.attaching[e.Request]; try != nil && e.Kind == core.EffectAttached {
		return try.session.vhost
	}
	return ""
}

// Disconnect closes the connection of a session that uses too many of the node's resources.
func (b *Broker) Disconnect(id, session uint64, reason string) {
	g := b.group(id)
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if s := g.sessions[session]; s != nil {
		s.disconnect(core.CodeResourceError, reason)
	}
}

// disconnect closes the endpoint once, without waiting for the state machine. The group's lock is
// held.
func (s *Session) disconnect(code core.Code, text string) {
	if !s.cut {
		s.cut = true
		s.endpoint.Closed(&Error{Code: code, Text: text})
	}
}
