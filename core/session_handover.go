package core

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A named session outlives its user's access, because its queues have confirmed messages. A data group
// does not know the users, so the nodes decide who loses a session and who gets it.

// namesakesMax bounds the result of Namesakes.
const namesakesMax = 256

// Namesake is a session that another user has under the key that a client asks for.
type Namesake struct {
	ID, Epoch   uint64
	User, Owner string
	Attached    bool
	HasQueues   bool // it has exclusive queues or subscriptions
}

// Namesakes returns the oldest sessions that other users have under a key, and that could replace the user's own.
func (m *View) Namesakes(vhost, user, owner, key string) (list []Namesake) {
	v := m.vhost[vhost]
	if v == nil {
		return nil
	}
	own := v.byKey[sessionKey{principal(user, owner), key}]
	all := v.namesakes[key]
	if s := v.subscribers[key]; s != nil {
		all = []*session{s}
	}
	for _, s := range all[:min(len(all), namesakesMax)] {
		if s.mayReplace(own) {
			hasQueues := len(s.exclusive) > 0 || (s.subscriber != nil && len(s.subscriber.subscriptions) > 0)
			list = append(list, Namesake{s.ID, s.Epoch, s.User, s.Owner, s.attached(), hasQueues})
		}
	}
	return list
}

// mayReplace reports whether a session may take the place of its heir's own, which can be nil. A new login that connects
// before the former one is deleted gets an empty session, which would otherwise keep it from the queues for ever.
func (s *session) mayReplace(own *session) bool {
	return own == nil || (len(own.exclusive) == 0 && len(s.exclusive) > 0)
}

// ExclusiveQueues lists the names of up to limit exclusive queues of a session.
func (m *View) ExclusiveQueues(session uint64, at *Place, limit int) (names []string) {
	var all []*queue
	if s := m.session[session]; s != nil {
		all = s.exclusive
	}
	for _, q := range next(at, all, limit) {
		names = append(names, q.Name)
	}
	return names
}

// SubscribedBindings lists the bindings that up to limit subscriptions of a session ask for, even if they were deleted.
func (m *View) SubscribedBindings(session uint64, at *Place, limit int) (list []BindingInfo) {
	var rest []*subscription
	if s := m.session[session]; s != nil && s.subscriber != nil {
		all := s.subscriber.subscriptions
		rest = all[min(at.id, uint64(len(all))):]
	}
	for _, x := range rest[:min(limit, len(rest))] {
		list = append(list, BindingInfo{Source: x.Exchange, Destination: x.Queue, ToQueue: true, Key: x.Key})
	}
	at.id += uint64(len(list))
	at.ended = len(list) == len(rest)
	return list
}

// ConsumedQueues lists the queues of a session's consumers. It visits up to limit channels and consumers.
func (m *View) ConsumedQueues(session uint64, at *Place, limit int) (names []string) {
	var channels []*channel
	if s := m.session[session]; s != nil {
		channels = s.channels
	}
	first, _ := placeIn(channels, at.id)
	for _, h := range channels[first:] {
		if h.number() != at.id {
			at.id = h.number()
			at.in = 0
			limit--
		}
		for ; limit > 0 && at.in < uint64(len(h.consumers)); limit-- {
			names = append(names, h.consumers[at.in].queue.Name)
			at.in++
		}
		if limit <= 0 {
			return names
		}
	}
	at.ended = true
	return names
}

// SessionQueues has the queues that a session uses.
type SessionQueues struct {
	Own      map[string][]BindingInfo // its exclusive queues and those of its subscriptions, with their bindings
	Consumed []string
}

// countNamed adds a session to (n = 1) or removes it from (n = -1) the named sessions of its user.
func (s *session) countNamed(n int) {
	counts, principal := s.vhost.namedOf, s.principal()
	counts[principal] += uint32(n)
	if counts[principal] == 0 {
		delete(counts, principal)
	}
}

// indexNamesake adds a session to (n = 1) or removes it from (n = -1) its vhost's namesakes.
func (s *session) indexNamesake(n int) {
	switch index := s.vhost.namesakes; {
	case strings.HasPrefix(s.Key, entry.SubscriberPrefix):
	case n > 0:
		index[s.Key] = append(index[s.Key], s)
	case len(index[s.Key]) == 1:
		delete(index, s.Key)
	default:
		index[s.Key] = slices.DeleteFunc(index[s.Key], func(x *session) bool { return x == s })
	}
}

func (m *Machine) applyRevoked(x *entry.Revoked) {
	if !m.has(feature.SessionHandOver) {
		return
	}
	switch s := m.sessionOf(&x.Ref); {
	case s == nil:
	case x.Channel != 0:
		if h := m.channelOf(&x.Ref); h != nil && s.subscriber == nil { // a subscriber's deliveries would lose their packet ids
			m.failChannel(h, revoked)
		}
	case s.exact():
		m.closeCleanly(s, revoked, revoked)
	default:
		m.returnBestEffort(s)
		m.detach(s, revoked)
	}
}

func (m *Machine) applySessionHandOver(x *entry.SessionHandOver) {
	s := m.session[x.Session]
	if s == nil || !m.has(feature.SessionHandOver) || !s.named() || s.vhost.suspended() || (x.Epoch != 0 && x.Epoch != s.Epoch) {
		return
	}
	v, heir := s.vhost, sessionKey{principal(x.User, x.Owner), s.Key}
	m.payer = v
	if !s.parks() {
		if x.User == "" && !v.tearingDown() {
			s.tellClosed(&m.context, x.Text)
			m.endWithConnection(s, revoked)
		}
		return
	}
	if own := v.byKey[heir]; x.User != "" && own != nil && s.mayReplace(own) && !v.tearingDown() {
		own.tellClosed(&m.context, x.Text)
		m.endSession(own, closed)
	}
	if v.tearingDown() || (x.User != "" && v.byKey[heir] != nil) { // a teardown may be ending s
		return
	}
	if !m.revoke(s, x.Text) || x.User == "" {
		return
	}
	delete(v.byKey, sessionKey{s.principal(), s.Key})
	s.countNamed(-1)
	s.countDetached(-1)
	s.User = x.User
	s.Owner = x.Owner
	s.countNamed(1)
	s.countDetached(1)
	v.byKey[heir] = s
}

// revoke detaches a session, and takes from it all that affects other clients. It reports whether the
// session has outlived its connection.
func (m *Machine) revoke(s *session, text string) (stays bool) {
	if w := s.will(); w != nil {
		w.drop(&m.context)
	}
	if s.exact() { // or the former user's ticket could resume it
		m.returnNoAck(s)
		m.endExactness(s)
	}
	if s.attached() {
		s.tellClosed(&m.context, text)
		stays = !s.endsWithAttachment()
		m.detach(s, revoked)
		if !stays {
			return false
		}
	}
	for _, h := range s.channels {
		// Without its last consumer an auto-delete queue would be deleted with its messages, or else never.
		claims := slices.DeleteFunc(slices.Clone(h.consumers), func(c *consumer) bool {
			return c.queue.Owner == s.ID || c.queue.AutoDelete || c.queue.stream != nil
		})
		m.steps += len(h.consumers) * stepsVisit
		m.removeConsumers(claims, slices.All(claims))
		m.requeueWhere(h, revoked, func(r *ledger.Record) bool {
			q := s.vhost.queueByID(r.Queue)
			return q != nil && q.Owner != s.ID
		})
		m.touch(h)
	}
	s.countMigrating(-1)
	s.Connection = entry.RevokedConnection
	s.Crashed = true // or its expiry would delete the durable auto-delete queues that it consumes from
	m.touch(s)
	return true
}
