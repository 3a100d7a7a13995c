package session

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/session/auth"
)

// excluded returns why the session's user may no longer be in its vhost, or nil.
func (s *Session) excluded() *Error {
	if s.access == nil {
		return nil
	}
	if home, ok := s.homeOf(s.vhost); !ok || home.ID != s.home.ID {
		return &Error{Code: core.CodeConnectionForced, Text: fmt.Sprintf("vhost '%s' is deleted", s.vhost)}
	}
	if s.external != nil {
		if err := s.external.lease.Check(); err != nil {
			return ended(err)
		}
	}
	switch s.access.Standing() {
	case auth.Gone:
		return &Error{Code: core.CodeConnectionForced, Text: fmt.Sprintf("user '%s' was deleted", s.user), Administrative: true}
	case auth.Outside:
		return &Error{Code: core.CodeAccessRefused, Text: noEntry(s.user, s.vhost)}
	}
	return nil
}

// noEntry returns RabbitMQ's error text for a user without access to a vhost.
func noEntry(user, vhost string) string {
	return fmt.Sprintf("access to vhost '%s' refused for user '%s'", vhost, user)
}

// The apply goroutine takes a group's lock for every round of effects, so every client of the group
// waits while the lock is held. Sessions are therefore checked without the lock, which is taken
// only to list sessions and to apply verdicts, a slice at a time.

// lockSlice is the number of sessions or consumers that are visited during one hold of a lock.
const lockSlice = 256

// visitUnlocked calls visit for the values of a sequence that mu guards, without holding mu during
// the calls. The sequence ranges over a map: a value that is added or removed meanwhile may or may
// not be visited, and every other value is visited once.
func visitUnlocked[T any](mu sync.Locker, values iter.Seq[T], visit func(T)) {
	var slice []T
	visitSlice := func() {
		mu.Unlock()
		defer mu.Lock()
		for _, value := range slice {
			visit(value)
		}
		slice = slice[:0]
	}
	mu.Lock()
	defer mu.Unlock()
	for value := range values {
		slice = append(slice, value)
		if len(slice) == lockSlice {
			visitSlice()
		}
	}
	visitSlice()
}

// eachSession calls visit, without a lock, for each session that is attached to this node.
func (b *Broker) eachSession(visit func(*Session)) {
	for _, g := range *b.groups.Load() {
		// A session that gets its final id moves within g.sessions, so the iteration could miss it.
		provisional := g.provisionalSessions()
		for s := range provisional {
			visit(s)
		}
		visitUnlocked(&g.mu, maps.Values(g.sessions), func(s *Session) {
			if !provisional[s] {
				visit(s)
			}
		})
	}
}

// Reauthorize closes the sessions whose users have lost the necessary permissions: the client gets
// the reason and no further event, and the session leaves the state machine without waiting for the
// client. If each consumer has its own channel (Client.Links), a lost read permission ends only
// that consumer. Call Reauthorize after each change of the users, permissions, login rules or
// vhosts. It delays no other client.
func (b *Broker) Reauthorize() {
	// Local users come first, because their checks parse nothing. However many tokens must be read
	// again, a deleted user is disconnected at once.
	for _, external := range []bool{false, true} {
		b.eachSession(func(s *Session) {
			if (s.external != nil) == external {
				s.reauthorize(s.links)
			}
		})
	}
}

// linkGrace is the time that an endpoint has to close the channels of revoked consumers. A client
// that does not read its socket can delay that, and then loses its connection.
const linkGrace = 5 * time.Second

// reauthorize ends the session if its user may no longer be in the vhost. A consumer that may no
// longer read ends the session too, or only its channel if byChannel is set. The caller holds no
// lock.
func (s *Session) reauthorize(byChannel bool) {
	if s.access == nil {
		return
	}
	if s.exact != nil && s.exact.Reauthorized != nil {
		s.exact.Reauthorized()
	}
	g := s.group
	why := s.excluded()
	if text := s.revokedWill(); text != "" {
		s.willRevoked.Store(true)
		why = cmp.Or(why, &Error{Code: core.CodeAccessRefused, Text: text})
	}
	if why != nil {
		g.whileAttached(s, func() { g.expel(s, why) })
		return
	}
	refused := map[uint16]bool{} // by channel number
	for slice := range slices.Chunk(s.consumers.revoked(s.access), lockSlice) {
		// The group's lock keeps a channel's number from being reused before its refusal is queued.
		g.whileAttached(s, func() {
			refusals := s.consumers.refusals(slice, refused)
			switch {
			case refusals == nil:
			case byChannel:
				s.endpoint.Events(refusals)
			default:
				g.expel(s, &Error{Code: core.CodeAccessRefused, Text: refusals[0].Text})
			}
		})
	}
	if byChannel && len(refused) > 0 {
		time.AfterFunc(linkGrace, func() {
			defer panics.Recover(g.o.Logger, panics.Connection, nil)
			s.reauthorize(false)
		})
	}
}

// whileAttached calls f with the group's lock held, unless the session has ended.
func (g *group) whileAttached(s *Session, f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sessions[s.id] == s && !s.disconnected {
		f()
	}
}

// expel closes a session's endpoint and detaches the session. The caller holds g.mu.
func (g *group) expel(s *Session, why *Error) {
	s.disconnected = true
	s.abandonDrain()
	s.endpoint.Closed(why)
	commands := entry.Append(nil, &entry.Detach{Ref: s.ref(0)})
	if s.exact != nil {
		commands = entry.Append(nil, &entry.End{Ref: s.ref(0)})
	}
	n := 1
	if s.willRevoked.Load() {
		commands = append(entry.Append(nil, &entry.SubscriberUpdate{Ref: s.ref(0), CancelWill: true}), commands...)
		n++
	}
	if end := s.endOfDeletedUser(); end != nil {
		commands = entry.Append(commands, end)
		n++
	}
	go g.submitter.Submit(commands, n) //nolint:errcheck // losing the registration ends the session too
}

// endOfDeletedUser returns the command that ends a named session whose user has been deleted, or
// nil. The node that deletes a user closes the parked sessions, but misses one that has attached
// through a node which did not know of the deletion yet.
func (s *Session) endOfDeletedUser() *entry.SessionClose {
	if !s.grant.Named || s.access == nil || s.access.Standing() != auth.Gone {
		return nil
	}
	return &entry.SessionClose{Session: s.id, Text: fmt.Sprintf("user '%s' was deleted", s.user)}
}

// closed releases the resources of a session that is no longer attached, and closes its connection
// unless that has been done. The caller holds group.mu.
func (s *Session) closed(why *Error) {
	s.abandonDrain()
	s.pause.set(false)
	s.release()
	if !s.disconnected {
		s.endpoint.Closed(why)
	}
}
