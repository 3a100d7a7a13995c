package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// This file has the read-only queries for analysing a former primary's unreplicated entries.

// SessionByID describes a session, and reports whether it exists.
func (m *View) SessionByID(id uint64) (SessionInfo, bool) {
	if s := m.session[id]; s != nil {
		return s.info(), true
	}
	return SessionInfo{}, false
}

// DeliveryQueue returns the queue of a delivery in flight, or "" if either is gone.
func (m *View) DeliveryQueue(session uint64, channel uint16, tag uint64) string {
	s := m.session[session]
	if s == nil {
		return ""
	}
	if at, ok := s.searchChannel(channel); ok {
		if r := s.channels[at].flight.Get(tag); r != nil && s.vhost.queue[r.Queue] != nil {
			return s.vhost.queue[r.Queue].Name
		}
	}
	return ""
}

// PullDestination returns the vhost and the queue for which a message from another fragment is
// meant, each "" if it is gone.
func (m *View) PullDestination(x *entry.PullAccept) (vhost, queue string) {
	at, ok := searchVhost(m.vhosts, x.Vhost)
	if !ok {
		return "", ""
	}
	v := m.vhosts[at]
	if q := v.queue[x.Queue]; q != nil {
		return v.Name, q.Name
	}
	return v.Name, ""
}

// EachQueued visits every message that is ready in a queue or in flight from one, in no order. Its
// work is not bounded, so use it only on a state machine that serves no clients.
func (m *View) EachQueued(visit func(queue string, record message.Loc)) {
	for _, v := range m.vhosts {
		for q := range v.queues.all() {
			q.ready.Each(func(r ready.Ref) { visit(q.Name, message.Loc(r.Loc)) })
		}
		for q, c := range v.pendingCopies() {
			visit(q.Name, c.loc)
		}
	}
	m.sessions.each(func(s *session) {
		for _, h := range s.channels {
			for tag := h.flight.Next(1); tag != 0; tag = h.flight.Next(tag + 1) {
				if r := h.flight.Get(tag); s.vhost.queue[r.Queue] != nil {
					visit(s.vhost.queue[r.Queue].Name, message.Loc(r.Loc))
				}
			}
		}
	})
}

// HasPublish reports whether this promoted group has taken a publish with the dedup id or sequence
// of x from the named session that former describes. known is false if the group cannot tell: the
// session has ended, or its window may have dropped the id.
func (m *View) HasPublish(former *SessionInfo, x *entry.Publish) (has, known bool) {
	v := m.vhost[former.Vhost]
	if v == nil {
		return false, false
	}
	s := v.byKey[sessionKey{principal(former.User, former.Owner), former.Key}]
	if s == nil {
		return false, false
	}
	t := m.tokenOf(s, x)
	switch m.recognise(s, &t) {
	case isRepeated:
		return true, true
	case isNew:
		return false, s.ID == former.ID && (t.numbered() || m.windowSpansPromotion(s))
	}
	return false, false
}

// windowSpansPromotion reports whether a session still remembers the deduplication id of every
// publish since the promotion. The oldest ids are forgotten first.
func (m *View) windowSpansPromotion(s *session) bool {
	if len(s.windows) > 0 && s.windows[0].Stamp < m.link.Stamp {
		return true
	}
	recent := m.header.Stamp < m.link.Stamp+int64(s.Expiry)*1000+windowAge
	return recent && (len(s.windows)+1)*chunkIDs < m.bounds.windowIDs && len(m.dedup.seen) < m.bounds.groupIDs/2
}
