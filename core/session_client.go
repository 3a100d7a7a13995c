package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// ArgumentNoLocal is the queue argument of a subscription that skips its own client's messages. Its
// value is the client's id as entry.AttachClient has it. An exclusive queue skips the messages of
// the connection that owns it, any other queue those of every connection with that id.
const ArgumentNoLocal = "x-no-local"

// client describes a session's current connection. Only entry.AttachClient sets the fields that
// identify the client.
type client struct {
	ClientID string
	Parent   uint64
	Sole     bool
	Slow     bool // see entry.SubscriberSlow
	Draining entry.DrainPause
}

// codeClient codes the optional end of a session's row. It writes nothing if those fields are all
// zero, which keeps the format of version 0.2.0.
func (s *sessionRow) codeClient(c *rowCoder) {
	delayed := s.sessionDelays != sessionDelays{} || s.ExcusedLag != 0 || s.Title != ""
	forResume := delayed || s.Abandoned || s.Stub != "" || (len(s.Bookmarks) > 0 && s.Bookmarks[0] != bookmark{})
	afterSlow := s.Draining != entry.PauseNone || forResume
	later := s.FirstID != 0 || s.Protocol != 0 || s.Slow || afterSlow
	allZero := s.client == (client{}) && s.Owner == "" && s.Barred == 0 && !later
	if (c.encoding && allZero) || (!c.encoding && len(c.buf) == 0) {
		return
	}
	if c.encoding && s.Key != "" && !s.Crashed {
		c.boolean(&s.Crashed) // terms omits a false Crashed, but decodes one if more fields follow
	}
	c.str(&s.ClientID)
	c.boolean(&s.Sole)
	c.u64(&s.Parent)
	if c.tail(s.Owner != "" || s.Barred != 0 || later) {
		c.str(&s.Owner)
	}
	if c.tail(s.Barred != 0 || later) {
		c.u8((*uint8)(&s.Barred))
	}
	if c.tail(later) {
		c.u64(&s.FirstID)
	}
	if c.tail(s.Protocol != 0 || s.Slow || afterSlow) {
		c.u8((*uint8)(&s.Protocol))
	}
	if c.tail(s.Slow || afterSlow) {
		c.boolean(&s.Slow)
	}
	if c.tail(afterSlow) {
		c.u8((*uint8)(&s.Draining))
	}
	if c.tail(forResume) {
		c.boolean(&s.Abandoned)
		s.codeBookmarks(c)
	}
	if c.tail(s.Stub != "" || delayed) {
		c.str(&s.Stub)
	}
	if c.tail(delayed) {
		s.sessionDelays.code(c)
		c.u32(&s.ExcusedLag)
	}
	if c.tail(s.Title != "") {
		c.str(&s.Title)
	}
}

// isConnection reports whether the session is counted among the connections that use a client id,
// when checking that an exclusive id has only one. A session without a client id, or with a parent
// session, is not.
func (c *client) isConnection() bool { return c.ClientID != "" && c.Parent == 0 }

// clientUse describes the connections to a vhost that have one client id.
type clientUse struct {
	connections int
	sole        *session // the session that holds the id exclusively, or nil
}

// countClient adds (n = 1) or removes (n = -1) a session in its vhost's index of client ids.
func (s *session) countClient(n int) {
	if !s.isConnection() {
		return
	}
	v := s.vhost
	use := v.clients[s.ClientID]
	use.connections += n
	if use.connections == 0 {
		delete(v.clients, s.ClientID)
		return
	}
	if s.Sole {
		use.sole = s
	}
	if v.clients == nil {
		v.clients = map[string]clientUse{}
	}
	v.clients[s.ClientID] = use
}

// setClient replaces a session's client id and related fields. The caller must mark the session as
// changed.
func (s *session) setClient(c client) {
	s.countClient(-1)
	s.client = c
	s.counted = nil // the protocol may have changed
	s.countClient(1)
}

// clientIDTaken reports whether a new connection's client id conflicts with another connection,
// because one of them needs it exclusively. own is the named session that it resumes or takes over,
// or nil: that session's former connection ends and is no obstacle.
func (v *vhost) clientIDTaken(c client, own *session) bool {
	if !c.isConnection() {
		return false
	}
	use := v.clients[c.ClientID]
	if own != nil && own.isConnection() && own.ClientID == c.ClientID {
		use.connections--
	}
	return use.connections > 0 && (c.Sole || use.sole != nil)
}

func (v *vhost) clientIDText() string {
	return "another connection to vhost '" + v.Name + "' has this client id: close it, or use another id"
}

// partOf returns the session with an id if it is a part of the same client as s, and otherwise nil. A sidecar names such
// a part in a Discharge, and no node has checked that.
func (m *Machine) partOf(s *session, id uint64) *session {
	part := m.session[id]
	if part == nil || part.Parent == 0 || part.vhost != s.vhost || part.principal() != s.principal() || part.ClientID != s.ClientID {
		return nil
	}
	return part
}

// SoleClient returns the session that has a client id to itself, and its node, or zeros.
func (m *View) SoleClient(vhost, clientID string) (session, node uint64) {
	v := m.vhost[vhost]
	if v == nil || v.clients[clientID].sole == nil {
		return 0, 0
	}
	s := v.clients[clientID].sole
	return s.ID, s.Node
}

// skipLocal returns routes without the no-local queues, which take no messages from the client of
// s. key and name are the message's routing key and publication.topic.
func (m *Machine) skipLocal(s *session, routes []uint32, key []byte, name string) []uint32 {
	if !m.has(feature.ClientIdentity) {
		return routes
	}
	m.steps += len(routes) * stepsVisit
	return slices.DeleteFunc(routes, func(id uint32) bool {
		q := s.vhost.queueByID(id)
		if s.subscriber != nil && q.Owner == s.ID {
			return m.skipsOwn(s.subscriber, q, key, name)
		}
		if q.set.noLocal == "" {
			return false
		}
		if q.Owner != 0 {
			return q.Owner == s.ID || q.Owner == s.Parent
		}
		return q.set.noLocal == s.ClientID
	})
}
