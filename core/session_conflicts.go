package core

import (
	"cmp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/lists"
)

// This file finds the sessions that two clients use at once, for the operator. The findings are not
// replicated state, and no command reads them.

const (
	conflictsKept    = 16 // the sessions of a group whose conflicts are reported
	conflictProofs   = 3  // this many proofs that both clients are alive make a conflict
	conflictAttaches = 6  // so do this many attaches that found the session attached

	// A conflict ends after a pause of this many milliseconds. Devices often lose their connections
	// unnoticed, so their takeovers must follow each other more closely.
	conflictPause           = 120_000
	subscriberConflictPause = 30_000
)

// SessionConflict describes a session that two clients compete for.
type SessionConflict struct {
	Vhost, User string
	Session     uint64 // its number when the conflict began
	ClientID    string // of an MQTT client; otherwise "", because a session id is a secret
	Holder      string // the connection that last had the session
	Rival       string // the connection that last lost the session, or was refused
	Until       int64  // when the conflict counts as ended unless it recurs, Unix ms
}

// conflict is the evidence that two clients compete for a session.
type conflict struct {
	SessionConflict
	attaches int // that took the session over or were refused
	proofs   int // answers of replaced connections, and refused attaches
}

// noteRival notes an attach that found the session attached. holder is the connection that has the
// session afterwards, and rival the other one.
func (m *Machine) noteRival(s *session, holder, rival string) {
	if s.conflict == nil || s.conflict.Until < m.header.Stamp {
		s.conflict = &conflict{SessionConflict: SessionConflict{Vhost: s.vhost.Name, User: s.User, Session: s.ID}}
	}
	c := s.conflict
	c.Holder = holder
	c.Rival = rival
	c.Until = m.header.Stamp + conflictPause
	if id, ok := strings.CutPrefix(s.Key, entry.SubscriberPrefix); ok {
		c.ClientID = id
		c.Until = m.header.Stamp + subscriberConflictPause
	}
	c.attaches++
	if c.attaches >= conflictAttaches {
		m.listConflict(c)
	}
}

// noteLiveRival notes a proof that the session's last rival is alive.
func (m *Machine) noteLiveRival(s *session) {
	c := s.conflict
	if c == nil {
		return
	}
	c.proofs++
	if c.proofs >= conflictProofs {
		m.listConflict(c)
	}
}

// listConflict adds a conflict to those that are reported. If there are too many, it replaces the one
// that ends first.
func (m *Machine) listConflict(c *conflict) {
	if slices.Contains(m.conflicts, c) {
		return
	}
	if len(m.conflicts) == conflictsKept {
		first := slices.MinFunc(m.conflicts, func(a, b *conflict) int { return cmp.Compare(a.Until, b.Until) })
		lists.Take(&m.conflicts, slices.Index(m.conflicts, first))
	}
	m.conflicts = append(m.conflicts, c)
}

// SessionConflicts returns the sessions that two clients have lately competed for, at most 16. A
// conflict has ended if its Until has passed.
func (m *View) SessionConflicts() (list []SessionConflict) {
	for _, c := range m.conflicts {
		list = append(list, c.SessionConflict)
	}
	return list
}
