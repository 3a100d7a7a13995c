package core

import (
	"cmp"
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Quotas limit the parked sessions, wills and retained messages of each user in each vhost. The
// limits are in the group's header, and the users' counts are derived from the rows. A quota refuses
// only additions, so data above a lowered limit stays.

// ourQuotas is part of feature.UserQuotas: another default needs a new feature level.
var ourQuotas = entry.Quotas{
	ParkedSessions: 500_000,
	Wills:          500_000,
	WillBytes:      128 << 20,
	Retained:       800_000,
	RetainedBytes:  4 << 30,
}

// DefaultQuotas returns the quotas of a group that has applied no entry.Quotas.
func DefaultQuotas() entry.Quotas { return ourQuotas }

// smallStoredBytesMax is the size up to which no quota refuses the will of a resumed session, or the
// replacement of a retained message. The numbers of sessions and topics bound that memory.
const smallStoredBytesMax = 1 << 10

// Quotas returns the group's limits for each user. They apply from feature.UserQuotas on.
func (m *View) Quotas() entry.Quotas {
	set := &m.header.Quotas
	return entry.Quotas{
		ParkedSessions: cmp.Or(set.ParkedSessions, ourQuotas.ParkedSessions),
		Wills:          cmp.Or(set.Wills, ourQuotas.Wills),
		WillBytes:      cmp.Or(set.WillBytes, ourQuotas.WillBytes),
		Retained:       cmp.Or(set.Retained, ourQuotas.Retained),
		RetainedBytes:  cmp.Or(set.RetainedBytes, ourQuotas.RetainedBytes),
	}
}

func (m *Machine) applyQuotas(x *entry.Quotas) {
	if m.has(feature.UserQuotas) {
		m.header.Quotas = *x
		m.touch(&m.header)
	}
}

func codeQuotas(c *codec.Coder, x *entry.Quotas) {
	c.U64(&x.ParkedSessions)
	c.U64(&x.Wills)
	c.U64(&x.WillBytes)
	c.U64(&x.Retained)
	c.U64(&x.RetainedBytes)
}

// account returns the principal under which a user's additions are counted, or "" if no quota
// applies to them.
func (m *Machine) account(user, owner string) string {
	if !m.has(feature.UserQuotas) {
		return ""
	}
	return principal(user, owner)
}

// usage is one user's share of a vhost's retained messages, or of its wills.
type usage struct {
	principal    string // the user's rows share this string's memory
	count, bytes int64
}

// count adds a message to (n = 1) or removes it from (n = -1) the totals of the list and its user.
func (l *storedMessages) count(x *storedMessageRow, n int64) {
	bytes := n * x.bytes()
	l.bytes += bytes
	if x.Principal == "" {
		return
	}
	u, known := l.usage[x.Principal]
	if !known {
		u.principal = x.Principal
	}
	x.Principal = u.principal
	u.count += n
	u.bytes += bytes
	switch {
	case u.count == 0:
		delete(l.usage, u.principal)
	case l.usage == nil:
		l.usage = map[string]usage{u.principal: u}
	default:
		l.usage[u.principal] = u
	}
}

// usageWithout returns a user's share of the list without the message old, which may be nil.
func (l *storedMessages) usageWithout(principal string, old *storedMessage) (count, bytes uint64) {
	u := l.usage[principal]
	if old != nil && old.Principal == principal {
		u.count--
		u.bytes -= old.bytes()
	}
	return uint64(u.count), uint64(u.bytes)
}

// countDetached adds a named session to (n = 1) or removes it from (n = -1) those without a
// connection.
func (s *session) countDetached(n int) {
	v, principal := s.vhost, s.principal()
	v.detached += n
	counts := v.detachedOf
	if s.kept() { // the sessions of dead sidecars must not use up the limits of living clients
		v.kept += n
		counts = v.keptOf
	}
	counts[principal] += n
	if counts[principal] == 0 {
		delete(counts, principal)
	}
}

// checkAttachQuotas returns the refusal of an attach at one of its user's quotas, or "". s is the
// session with the attach's key, or nil.
func (m *Machine) checkAttachQuotas(v *vhost, s *session, x *entry.AttachWill) string {
	if x.Key == "" {
		return ""
	}
	account := m.account(x.User, x.Owner)
	adds := account != "" && x.Expiry > 0 && (s == nil || !s.resumable())
	if limit := m.Quotas().ParkedSessions; adds && uint64(v.detachedOf[account]) >= limit {
		v.noteLimit(&m.work.Limits.ParkedSessions, "user", x.User)
		return fmt.Sprintf("user '%s' has reached the limit of %d sessions without a connection in vhost '%s': "+
			"connect without a session expiry, close sessions with 'understudy sessions close', or raise parked-sessions-per-user-max",
			x.User, limit, v.Name)
	}
	return m.checkWillQuota(v, &willRequest{x.User, x.Owner, x.Key, int64(x.WillBytes), s.resumedBy(&x.Attach)})
}

// willRequest describes the will that a connection asks for.
type willRequest struct {
	user, owner string
	key         string // of the session
	bytes       int64  // 0 for no will
	resumed     bool   // the connection continues an existing session
}

// checkWillQuota returns the refusal of a will that its user has no room for, or "".
func (m *Machine) checkWillQuota(v *vhost, x *willRequest) string {
	account := m.account(x.user, x.owner)
	if account == "" || x.bytes == 0 || (x.resumed && x.bytes <= smallStoredBytesMax) {
		return ""
	}
	old := v.wills.find(x.key)
	if old != nil && old.Will.User == x.user && x.bytes <= old.bytes() {
		return ""
	}
	const format = "user '%s' has reached the limit of %d %s in vhost '%s': connect without a will, or raise %s"
	var text string
	quotas := m.Quotas()
	switch count, bytes := v.wills.usageWithout(account, old); {
	case count >= quotas.Wills:
		text = fmt.Sprintf(format, x.user, quotas.Wills, "wills", v.Name, "mqtt-wills-per-user-max")
	case bytes+uint64(x.bytes) > quotas.WillBytes:
		text = fmt.Sprintf(format, x.user, quotas.WillBytes, "bytes of wills", v.Name, "mqtt-will-bytes-per-user-max")
	default:
		return ""
	}
	v.noteLimit(&m.work.Limits.Wills, "user", x.user)
	return text
}

// exceedsRetainedQuota reports whether a message's user has no room to retain it. old is the message
// that it replaces, or nil.
func (m *Machine) exceedsRetainedQuota(v *vhost, x *storedMessageRow, old *storedMessage) bool {
	size := x.bytes()
	if x.Principal == "" || (old != nil && size <= max(old.bytes(), smallStoredBytesMax)) {
		return false
	}
	quotas := m.Quotas()
	count, bytes := v.retained.usageWithout(x.Principal, old)
	return (old == nil && count >= quotas.Retained) || bytes+uint64(size) > quotas.RetainedBytes
}
