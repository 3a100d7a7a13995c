package session

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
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
// client. A lost read permission may end only the consumer's channel; see endsByChannel.
// Call Reauthorize after each change of the users, permissions, login rules or
// vhosts. It delays no other client.
func (b *Broker) Reauthorize() {
	// Local users come first, because their checks parse nothing. However many tokens must be read
	// again, a deleted user is disconnected at once.
	for _, external := range []bool{false, true} {
		b.eachSession(func(s *Session) {
			if (s.external != nil) == external {
				s.reauthorize(s.endsByChannel())
			}
		})
	}
}

// RecheckReads ends the consumers whose read permission an auth.Authorizer has revoked. Such a revocation is not announced,
// and a consumer causes no further check. RecheckReads makes one request at a time, so it delays no client.
func (b *Broker) RecheckReads(ctx context.Context) {
	b.eachSession(func(s *Session) {
		if s.external != nil && ctx.Err() == nil {
			s.external.lease.RecheckReads(s.vhost, s.consumers.queues)
		}
	})
}

// endsByChannel reports whether a lost read permission ends only the consumer's channel. That holds if each consumer
// has its own, or if the end of the connection would delete exclusive queues. Other clients lose the connection,
// because libraries recover from that by themselves.
func (s *Session) endsByChannel() bool { return s.links || (s.ownsQueues.Load() && s.ReturnsUnsent()) }

// linkGrace is the time that a client has to confirm the close of a revoked consumer's channel.
const linkGrace = 5 * time.Second

// Caller is an optional interface of an Endpoint. Call schedules f on the goroutine that uses the command methods.
type Caller interface{ Call(f func()) }

// endRefused ends the revoked consumers of a client that has not answered in time, so that their deliveries return. It keeps the
// connection if it can, because the client may only be busy, and would lose its exclusive queues.
func (s *Session) endRefused() {
	defer panics.Recover(s.group.o.Logger, panics.Connection, nil)
	caller, ok := s.endpoint.(Caller)
	if !ok || !s.logsRevocations() {
		s.reauthorize(false)
		return
	}
	caller.Call(func() {
		s.reportRevokedChannels(func(uint16) bool { return true })
		_ = s.Flush() // an error means that the session has ended
	})
}

// reauthorize ends the session if its user may no longer be in the vhost, or use its will or a subscription. A
// consumer that may no longer read ends the session too, or only its channel if byChannel is set. The caller holds no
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
	if text := s.topics.revoked(s.access); text != "" {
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
		time.AfterFunc(linkGrace, s.endRefused)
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
	s.expelled.Store(true)
	s.abandonDrain()
	s.endpoint.Closed(why)
	if _, reports := s.endpoint.(Writer); reports && s.takesNoAck.Load() && s.ReturnsUnsent() {
		return // the endpoint detaches after its last report; without that, written deliveries would return to their queues
	}
	commands := entry.Append(nil, s.lastCommand())
	n := 1
	if s.willRevoked.Load() {
		commands = append(entry.Append(nil, &entry.SubscriberUpdate{Ref: s.ref(0), CancelWill: true}), commands...)
		n++
	}
	go g.submitter.Submit(commands, n) //nolint:errcheck // losing the registration ends the session too
}

// logsRevocations reports whether the session's group knows entry.Revoked.
func (s *Session) logsRevocations() bool {
	return feature.SessionHandOver.In(s.group.o.Level(s.home.Group))
}

// lastCommand returns the command that ends the attachment of a session whose endpoint the node has closed.
func (s *Session) lastCommand() entry.Command {
	switch {
	case s.expelled.Load() && s.logsRevocations():
		return &entry.Revoked{Ref: s.ref(0)}
	case s.expelled.Load() && s.exact != nil:
		return &entry.End{Ref: s.ref(0)}
	}
	return &entry.Detach{Ref: s.ref(0)}
}

// reportRevoked precedes the endpoint's End or Detach. Without it, a revocation would count as the client's own
// leaving, which fails deliveries and deletes auto-delete queues.
func (s *Session) reportRevoked() {
	if s.expelled.Load() && s.logsRevocations() {
		s.add(&entry.Revoked{})
		return
	}
	s.reportRevokedChannels(func(uint16) bool { return true })
}

// reportRevokedChannels is reportRevoked for the matching channels, and precedes their ChannelClose.
func (s *Session) reportRevokedChannels(match func(channel uint16) bool) {
	for _, channel := range s.consumers.takeRefused(match) {
		if s.logsRevocations() {
			s.add(&entry.Revoked{Ref: entry.Ref{Channel: channel}})
		}
	}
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
