package session

import (
	"maps"
	"sync/atomic"

	"github.com/understudy-mq/understudy/core"
)

// Broker connects a node's endpoints to the state machines of its data groups.
type Broker struct {
	Stats Stats

	o         Options
	groups    atomic.Pointer[map[uint64]*group] // AddGroup replaces the map
	usage     *usage
	flow      Flow
	readAhead atomic.Int64 // bytes that all sessions have fetched and not yet sent

	expiryMax, sessionsMax atomic.Uint32
}

// Stats are counters since the node's start. The state machines have their own (core.Counters).
type Stats struct{ Attached atomic.Uint64 }

// New returns a Broker. A group accepts sessions once Registered is called for it.
func New(o Options) *Broker {
	o.ensureDefaults()
	b := &Broker{o: o, usage: &usage{elsewhere: o.OwnedElsewhere, byPrincipal: map[string]*used{}}}
	b.SetLimits(b.o.ExpiryMax, b.o.SessionsMax)
	b.groups.Store(&map[uint64]*group{})
	return b
}

// SetLimits replaces Options.ExpiryMax and Options.SessionsMax for connections that attach later.
func (b *Broker) SetLimits(expiryMax, sessionsMax uint32) {
	b.expiryMax.Store(expiryMax)
	b.sessionsMax.Store(sessionsMax)
}

// AddGroup adds a data group. Calls must not overlap.
func (b *Broker) AddGroup(id uint64, s Submitter, c Contents) {
	groups := maps.Clone(*b.groups.Load())
	groups[id] = b.newGroup(id, s, c)
	b.groups.Store(&groups)
}

// group returns a data group, or nil.
func (b *Broker) group(id uint64) *group { return (*b.groups.Load())[id] }

// Attached reports whether a session is attached to this node by a connection that is not closing.
func (b *Broker) Attached(id, session uint64) bool {
	g := b.group(id)
	if g == nil {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.sessions[session]
	return s != nil && !s.disconnected && !s.endpoint.Ending()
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
	return s != nil && !s.disconnected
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
	if !s.disconnected {
		s.disconnected = true
		s.abandonDrain()
		s.endpoint.Closed(&Error{Code: code, Text: text})
	}
}
