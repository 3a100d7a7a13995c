package core

import "github.com/understudy-mq/understudy/core/entry"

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

func (s *session) key(dst []byte) []byte { return keyOf(dst, tableSession, s.ID) }
func (s *sessionRow) code(c *rowCoder) {
	c.u64(&s.ID)
	c.u64(&s.Epoch)
	c.u32(&s.Vhost)
	c.u64(&s.Node)
	c.u64(&s.Incarnation)
	c.str(&s.User)
	c.str(&s.Key)
	c.str(&s.Connection)
	c.boolean(&s.Failed)
	if s.Key != "" {
		s.terms.code(c)
	}
	s.codeClient(c)
}

// emit appends an effect for a session and returns it. It returns nil if this node does not collect
// the effects of the session's node.
func (m *Machine) emit(s *session, kind EffectKind, channel uint16) *Effect {
	if s.exact() {
		return m.emitExact(s, kind, channel)
	}
	if !m.fx.collects(s.Node) {
		return nil
	}
	s.lastEffect = int32(len(m.fx.List))
	m.fx.List = append(m.fx.List, Effect{})
	e := &m.fx.List[s.lastEffect] // filled in place, to avoid a copy
	e.Kind = kind
	e.Channel = channel
	e.Session = s.ID
	e.Epoch = s.Epoch
	e.Node = s.Node
	e.Unsynced = m.relaxed && m.mustBeSynced(s, kind)
	return e
}

// effectsOf returns the list to which a session's effects are appended.
func (m *Machine) effectsOf(s *session) *[]Effect {
	if s.exact() {
		return &m.unsealed
	}
	return &m.fx.List
}
