package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// sessionRow is the replicated part of a session.
type sessionRow struct {
	ID uint64

	// Epoch identifies the session's current connection. It rises with every attach, and a command
	// with another epoch is ignored.
	Epoch uint64

	Vhost     uint32
	Protocol  entry.Protocol // of its last connection; 0 for both versions of AMQP
	Abandoned bool           // the client's side ended the last connection: see session_failures.go

	// Node and Incarnation are the registration of the node that has the connection. Both are 0
	// while the session is detached.
	//
	// Invariant: outside a teardown, only a named session is detached.
	Node        uint64
	Incarnation uint64

	User  string
	Owner string // identifies an external user; "" for a local one

	// Key names the session among those of its user. It is "" for an anonymous session, which ends
	// with its connection.
	Key string

	Connection string
	Title      string    // the client's name for that connection, for the message history
	Failed     bool      // a command was refused with a hard code
	Barred     ReportSet // the broker reports that its user may not read
	ExcusedLag uint32    // the low bits of the vhost's Lag that its expiry has allowed for
	FirstID    uint64    // its id before its vhost first moved; 0 if that has not moved
	terms                // only for a named session
	client

	Bookmarks []bookmark // the positions of ended stream readers, oldest first
	Stub      string     // from the entry.AttachLeased that made the session exact
	sessionDelays
}

// session is the state of one client connection. A named session outlives the connection.
type session struct {
	meta
	sessionRow
	vhost *vhost
	timer timer

	// Invariant: channels is sorted by number.
	channels []*channel

	// exclusive and generated have the session's exclusive and server-named queues.
	//
	// Invariant: exactly the vhost's queues whose Owner, and whose Maker, is this session, sorted
	// by id.
	exclusive []*queue
	generated []*queue

	// windows has the chunks of the session's deduplication ids, oldest first.
	//
	// Invariant: each of those ids is in Machine.dedup.
	windows []*window

	// publishers has the state of the publishers that number their messages.
	//
	// Invariant: sorted by name.
	publishers []*publisher

	subscriber *subscriber // nil unless it is a subscriber session
	transcript *transcript // nil unless it is an exact session
	conflict   *conflict   // nil unless an attach has found the session attached

	// lastUsed caches the last lookup in channels.
	//
	// Invariant: nil, or in channels.
	lastUsed *channel

	counted    *Traffic
	lastEffect int32 // place of its newest effect in Effects.List, or in Machine.unsealed

	// Invariant: holdings equals a count over all channels.
	holdings
}

func (s *session) key(dst []byte) []byte { return codec.Key(dst, tableSession, s.ID) }
func (s *sessionRow) code(c *codec.Coder) {
	c.U64(&s.ID)
	c.U64(&s.Epoch)
	c.U32(&s.Vhost)
	c.U64(&s.Node)
	c.U64(&s.Incarnation)
	c.Text(&s.User)
	c.Text(&s.Key)
	c.Text(&s.Connection)
	c.Bool(&s.Failed)
	if s.Key != "" {
		s.terms.code(c)
	}
	s.codeClient(c)
}

// emit appends an effect for a session and returns it. It returns nil if this node does not collect
// the effects of the session's node.
func (s *session) emit(cx *context, kind EffectKind, channel uint16) *Effect {
	if s.exact() {
		return s.emitExact(cx, kind, channel)
	}
	if !cx.fx.collects(s.Node) {
		return nil
	}
	s.lastEffect = int32(len(cx.fx.List))
	cx.fx.List = append(cx.fx.List, Effect{})
	e := &cx.fx.List[s.lastEffect] // filled in place, to avoid a copy
	e.Kind = kind
	e.Channel = channel
	e.Session = s.ID
	e.Epoch = s.Epoch
	e.Node = s.Node
	e.Unsynced = cx.relaxed && s.mustBeSynced(kind)
	return e
}

// effectsOf returns the list to which a session's effects are appended.
func (s *session) effectsOf(cx *context) *[]Effect {
	if s.exact() {
		return &cx.unsealed
	}
	return &cx.fx.List
}

// SessionVhost is the vhost of a session, "" if it is not there.
func (m *View) SessionVhost(id uint64) string {
	if s := m.session[id]; s != nil {
		return s.vhost.Name
	}
	return ""
}

// SessionInFlight returns how many deliveries of a session are not settled.
func (m *View) SessionInFlight(id uint64) int {
	if s := m.session[id]; s != nil {
		return s.inFlight()
	}
	return 0
}

// newSession creates a session. It replaces old, which may be nil, and inherits the processes that
// old refuses.
func (m *Machine) newSession(v *vhost, old *session, x *entry.AttachOwned) *session {
	m.header.Sessions++
	m.touch(&m.header)
	s := &session{vhost: v, sessionRow: sessionRow{
		ID:          m.header.Sessions,
		Epoch:       m.header.Generation<<epochCounterBits + 1,
		Vhost:       v.Vhost,
		Node:        m.batch.Node,
		Incarnation: m.batch.Incarnation,
		User:        x.User,
		Owner:       x.Owner,
		Key:         x.Key,
		Connection:  x.Connection,
		Title:       x.Title,
	}}
	if s.named() {
		s.Process = x.Process
		m.agree(s, &x.Attach)
	}
	if old != nil {
		s.Former = old.Former
		s.follow(old.Process)
		s.Released = uint32(old.inFlight())
		if old.attached() {
			old.tellTaken(&m.context)
			m.noteRival(old, s.Connection, old.Connection)
		}
		s.conflict = old.conflict
		if m.observer != nil {
			m.observer.replaced(old, s, &x.Attach)
		}
		m.endSession(old, closed)
	}
	m.addSession(s)
	return s
}

func (m *Machine) addSession(s *session) {
	v := s.vhost
	v.sessions.add(s)
	s.flyingMax = m.flyingMaxOf(s)
	m.sessions.add(s)
	m.session[s.ID] = s
	s.countClient(1)
	if s.reports() {
		v.reporting++
	}
	s.countMigrating(1)
	if s.named() {
		v.byKey[sessionKey{s.principal(), s.Key}] = s
		if isExactKey(s.Key) {
			s.transcript = &transcript{transcriptRow: transcriptRow{Session: s.ID}, session: s}
		} else {
			s.countNamed(1)
			s.indexNamesake(1)
		}
		s.indexSubscriber()
		if !s.attached() {
			s.countDetached(1)
		}
		s.timer = timer{Table: tableSession, ID: s.ID, Owner: s}
	}
}

func (s *session) inFlight() int { return int(s.flying) }

// policies.SessionOf returns a command's session. It returns nil if the session is unknown, if the
// command is from an earlier connection, or if the vhost is leaving its group.
func (m *Machine) sessionOf(r *entry.Ref) *session {
	s := m.lastUsed
	if s == nil || s.ID != r.Session {
		if s = m.addressed(r.Session); s == nil {
			return nil
		}
		m.lastUsed = s
	}
	if s.Epoch != r.Epoch && !entry.IsProvisional(r.Session) {
		return nil
	}
	if s.Node != m.batch.Node || s.Incarnation != m.batch.Incarnation || s.Node == 0 || s.vhost.suspended() {
		if !m.outlivesConnection(m.resumed) {
			return nil
		}
	}
	m.payer = s.vhost
	return s
}
