package core

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ledger"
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

func (s *sessionRow) principal() string { return principal(s.User, s.Owner) }

// OwnedSession is NamedSession for a user with an owner.
func (m *Machine) OwnedSession(vhost, user, owner, key string) (SessionInfo, bool) {
	return m.NamedSession(vhost, principal(user, owner), key)
}

// HeldFrom returns the queues from which a named session has unsettled deliveries, sorted.
func (m *Machine) HeldFrom(vhost, user, owner, key string) (queues []string) {
	v := m.vhost[vhost]
	if v == nil {
		return nil
	}
	s := v.byKey[sessionKey{principal(user, owner), key}]
	if s == nil {
		return nil
	}
	seen := map[uint32]bool{}
	for _, h := range s.channels {
		for tag := h.flight.Next(1); tag != 0; tag = h.flight.Next(tag + 1) {
			if id := h.flight.Get(tag).Queue; !seen[id] {
				if seen[id] = true; v.queue[id] != nil {
					queues = append(queues, v.queue[id].Name)
				}
			}
		}
	}
	slices.Sort(queues)
	return queues
}

// returnUnreadable requeues the deliveries of a parked session that x.Unreadable names.
func (m *Machine) returnUnreadable(s *session, x *entry.AttachOwned) {
	if x.Unreadable == "" {
		return
	}
	names := map[string]bool{}
	for line := range strings.Lines(x.Unreadable) {
		names[strings.TrimSuffix(line, "\n")] = true
		m.steps += stepsVisit
	}
	for _, h := range s.channels {
		m.requeueWhere(h, closed, func(r *ledger.Record) bool {
			q := s.vhost.queueByID(r.Queue)
			return q != nil && names[q.Name]
		})
		m.touch(h)
	}
}
