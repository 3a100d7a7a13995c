package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
)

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
func (s *sessionRow) codeClient(c *codec.Coder) {
	delayed := s.sessionDelays != sessionDelays{} || s.ExcusedLag != 0 || s.Title != ""
	forResume := delayed || s.Abandoned || s.Stub != "" || (len(s.Bookmarks) > 0 && s.Bookmarks[0] != bookmark{})
	afterSlow := s.Draining != entry.PauseNone || forResume
	later := s.FirstID != 0 || s.Protocol != 0 || s.Slow || afterSlow
	allZero := s.client == (client{}) && s.Owner == "" && s.Barred == 0 && !later
	if (c.Encoding && allZero) || (!c.Encoding && len(c.Buf) == 0) {
		return
	}
	if c.Encoding && s.Key != "" && !s.Crashed {
		c.Bool(&s.Crashed) // terms omits a false Crashed, but decodes one if more fields follow
	}
	c.Text(&s.ClientID)
	c.Bool(&s.Sole)
	c.U64(&s.Parent)
	if c.Tail(s.Owner != "" || s.Barred != 0 || later) {
		c.Text(&s.Owner)
	}
	if c.Tail(s.Barred != 0 || later) {
		c.U8((*uint8)(&s.Barred))
	}
	if c.Tail(later) {
		c.U64(&s.FirstID)
	}
	if c.Tail(s.Protocol != 0 || s.Slow || afterSlow) {
		c.U8((*uint8)(&s.Protocol))
	}
	if c.Tail(s.Slow || afterSlow) {
		c.Bool(&s.Slow)
	}
	if c.Tail(afterSlow) {
		c.U8((*uint8)(&s.Draining))
	}
	if c.Tail(forResume) {
		c.Bool(&s.Abandoned)
		s.codeBookmarks(c)
	}
	if c.Tail(s.Stub != "" || delayed) {
		c.Text(&s.Stub)
	}
	if c.Tail(delayed) {
		s.sessionDelays.code(c)
		c.U32(&s.ExcusedLag)
	}
	if c.Tail(s.Title != "") {
		c.Text(&s.Title)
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
func (s *session) skipLocal(cx *context, routes []uint32, key []byte, name string) []uint32 {
	if !cx.has(feature.ClientIdentity) {
		return routes
	}
	cx.steps += len(routes) * stepsVisit
	return slices.DeleteFunc(routes, func(id uint32) bool {
		q := s.vhost.queueByID(id)
		if s.subscriber != nil && q.Owner == s.ID {
			return s.subscriber.skipsOwn(cx, q, key, name)
		}
		if q.set.NoLocal == "" {
			return false
		}
		if q.Owner != 0 {
			return q.Owner == s.ID || q.Owner == s.Parent
		}
		return q.set.NoLocal == s.ClientID
	})
}

func (m *Machine) applySetProtocol(x *entry.SetProtocol) {
	s := m.sessionOf(&x.Ref)
	if s == nil || !m.has(feature.ProtocolCounters) || x.Protocol >= entry.Protocols {
		return
	}
	s.Protocol = x.Protocol
	s.counted = nil
	m.touch(s)
}

// protocol returns the protocol of the session's client. Of the AMQP clients, only those of version
// 1.0 register a client id.
func (s *session) protocol() entry.Protocol {
	if s.Protocol == 0 && s.client != (client{Draining: s.Draining}) {
		return entry.ProtocolAMQP10
	}
	return s.Protocol
}
