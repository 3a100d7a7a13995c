package core

import "github.com/understudy-mq/understudy/core/entry"

type sessionRow struct {
	ID          uint64
	Epoch       uint64
	Vhost       uint32
	Node        uint64
	Incarnation uint64
	User        string
	Owner       string // identifies an external user; "" for a local one
	Key         string
	Connection  string
	Failed      bool           // a command was refused with a hard code
	Barred      ReportSet      // the broker reports that its user may not read
	FirstID     uint64         // its id before its vhost first moved; 0 if that has not moved
	Protocol    entry.Protocol // of its last connection; 0 for both versions of AMQP
	terms                      // only for a named session
	client
}

type session struct {
	meta
	sessionRow
	vhost      *vhost
	timer      timer
	channels   []*channel // by number
	exclusive  []*queue   // by id
	generated  []*queue   // its server-named queues, by id
	windows    []*window  // by number
	publishers []*publisher
	subscriber *subscriber // nil unless it is a subscriber session
	lastUsed   *channel
	lastEffect int // place of its newest effect in Effects.List
	counted    *Traffic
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
	if !m.fx.collects(s.Node) {
		return nil
	}
	s.lastEffect = len(m.fx.List)
	m.fx.List = append(m.fx.List, Effect{})
	e := &m.fx.List[s.lastEffect] // filled in place, to avoid a copy
	e.Kind = kind
	e.Channel = channel
	e.Session = s.ID
	e.Epoch = s.Epoch
	e.Node = s.Node
	return e
}
