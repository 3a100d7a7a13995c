package core

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A user name alone does not identify the user of a session: a token or a directory may use the
// name of a local user. So sessions have an owner (entry.AttachOwned.Owner), which is "" for local
// users.

// principal returns the key under which a user's named sessions are found and counted.
func principal(user, owner string) string {
	if owner == "" {
		return user
	}
	return user + "\x00" + owner // no user name has a control character
}

// splitPrincipal is the inverse of principal.
func splitPrincipal(principal string) (user, owner string) {
	user, owner, _ = strings.Cut(principal, "\x00")
	return user, owner
}

func (s *sessionRow) principal() string { return principal(s.User, s.Owner) }

// OwnedSession describes a named session like NamedSession, but identifies an external user by
// owner.
func (m *View) OwnedSession(vhost, user, owner, key string) (SessionInfo, bool) {
	return m.NamedSession(vhost, principal(user, owner), key)
}

// HeldQueues lists the queues from which a named session has unsettled deliveries. It visits up to
// limit deliveries. Several portions may name the same queue.
func (m *View) HeldQueues(vhost, user, owner, key string, at *Place, limit int) (queues []string) {
	v := m.vhost[vhost]
	id := sessionKey{principal(user, owner), key}
	if v == nil || v.byKey[id] == nil {
		at.ended = true
		return nil
	}
	channels := v.byKey[id].channels
	seen := map[uint32]bool{}
	first, _ := placeIn(channels, at.in)
	for _, h := range channels[first:] {
		if h.number() != at.in {
			at.in = h.number()
			at.tag = 0
		}
		for tag := h.flight.Next(at.tag + 1); tag != 0; tag = h.flight.Next(tag + 1) {
			if limit == 0 {
				return queues
			}
			limit--
			at.tag = tag
			if number := h.flight.Get(tag).Queue; !seen[number] && v.queue[number] != nil {
				seen[number] = true
				queues = append(queues, v.queue[number].Name)
			}
		}
	}
	at.ended = true
	return queues
}

// returnUnreadable requeues a disconnected session's deliveries from the queues that its user may
// no longer read (x.Unreadable).
func (m *Machine) returnUnreadable(s *session, x *entry.AttachOwned) {
	if x.Unreadable == "" {
		return
	}
	names := map[string]bool{}
	for line := range strings.Lines(x.Unreadable) {
		names[strings.TrimSuffix(line, "\n")] = true
		m.steps += stepsVisit
	}
	how := closed
	if m.has(feature.SessionHandOver) {
		how = revoked
	}
	for _, h := range s.channels {
		if how == revoked && s.subscriber == nil { // or the refusal of the consumer's return would delete its queue
			claims := slices.DeleteFunc(slices.Clone(h.consumers), func(c *consumer) bool {
				return !names[c.queue.Name] || !c.queue.AutoDelete || !c.queue.outlasts(how)
			})
			m.steps += len(h.consumers) * stepsVisit
			m.removeConsumers(claims, slices.All(claims))
		}
		m.requeueWhere(h, how, func(r *ledger.Record) bool {
			q := s.vhost.queueByID(r.Queue)
			return q != nil && names[q.Name]
		})
		m.touch(h)
	}
}
