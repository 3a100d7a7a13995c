package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

type vhostRow struct {
	Vhost                     uint32
	ID, Name                  string
	Messages                  uint64 // number of the last message
	Queues                    uint32 // id of the last queue or deduplicating exchange
	Consumers                 uint32 // number of the last consumer
	Delayed                   uint64 // id of the last delayed or retained message, or will
	Deleted                   bool   // the vhost is deleted, and Ticks are freeing its objects
	QueueType                 string // the default queue type, "" for classic
	MaxQueues, MaxConnections int64  // none for no limit
	Remains                   []pendingPurgeRow
	Busy                      int64 // Unix microseconds until which it has used its share of the group's time
	rollout
	fragmentRow
	copyRow
	lossRow
}

type vhost struct {
	meta
	vhostRow
	header                   *header // the group's header, for the feature level and the time
	reached                  *Limits // the group's counts of reached limits
	delayed                  series[*delayed]
	pendingPurges            []*pendingPurge // messages of purged and deleted queues that Ticks free, oldest first
	drained                  []*pendingPurge // finished purges, whose rows the next checkpoint deletes
	unread                   []*delayed      // dead letters that wait for their record to be read; may have stale elements
	toRead                   int             // number of dead letters that still wait to be read
	delaying                 int             // number of exchanges that delay
	policies                 []*policy       // policies, then operator policies, each by name
	ranking, operatorRanking ranking
	change                   *policyChange     // the policy change in progress, or nil
	deferred                 []line            // by session
	unbinding                *unbinding        // of the teardown that is under way
	parameters               []*vhostParameter // by component and name
	router                   *route.Router
	exchanges                []*exchange // by name
	exchange                 map[string]*exchange
	queues                   []*queue // by id
	queue                    map[uint32]*queue
	queueByName              map[string]*queue
	consumer                 map[uint32]*consumer
	bindings                 []*binding // in no order
	binding                  map[string]*binding
	contents                 sideRows[*content]
	annotations              sideRows[*annotations]
	remarks                  sideRows[*remarks]
	traced                   map[uint64]*traced // by message
	sieve                    *sieve
	sharing                  sharing   // cache of recent annotation data
	settings                 *settings // the last configured queue's settings, for the next to share
	rejecting                int       // queues that refuse messages when they are full
	deadLettering            int       // queues that dead-letter
	argumentBytes            int       // of the queues that have large arguments
	replies                  int       // queues of direct reply-to
	byHeaders                int       // bindings of headers exchanges
	lastQueue                *queue
	lastConsumer             *consumer
	lastExchange             *exchange
	counted                  []*Traffic // by node and protocol, in no order
	deadLettered             DeadLetters
	defaultExchange          ExchangeCounters
	delayedAt                map[string]int // the number of messages that wait at each delayed exchange
	delayedTotal             int            // the sum of delayedAt
	fresh                    uint64         // the last message number before the command freshIn
	freshIn                  uint64         // Machine.commands when fresh was set
	pulls                    *pulls         // nil unless it is a fragment
	pulledBelow              uint64         // messages with lower numbers came from another fragment
	ready                    uint64         // messages in the queues
	unacked                  uint64         // deliveries in flight that await a settlement
	sessions                 series[*session]
	detached                 int                     // named sessions without a connection
	byKey                    map[sessionKey]*session // the named sessions
	namedOf                  map[string]uint32       // named sessions per user
	clients                  map[string]clientUse    // by client id
	taps                     int                     // bindings of the firehose's exchange
	reportQueues             []*queue                // queues that hold reports, by id
	reporting                int                     // sessions on which nodes publish their reports
	noLocal                  int                     // queues and subscriptions that skip their own client's messages
	fragment                 int                     // its place among Fragments
	journal                  journal
	keys                     vhostKeys
	topics
}

func (v *vhost) key(dst []byte) []byte { return keyOf(dst, tableVhost, uint64(v.Vhost)) }
func (v *vhostRow) code(c *rowCoder) {
	c.u32(&v.Vhost)
	c.str(&v.ID)
	c.str(&v.Name)
	c.u64(&v.Messages)
	c.u32(&v.Queues)
	c.u32(&v.Consumers)
	c.u64(&v.Delayed)
	c.boolean(&v.Deleted)
	c.str(&v.QueueType)
	c.i64(&v.MaxQueues)
	c.i64(&v.MaxConnections)
	n := uint64(len(v.Remains))
	if c.count(&n); !c.encoding {
		v.Remains = make([]pendingPurgeRow, n)
	}
	for i := range v.Remains {
		v.Remains[i].code(c)
	}
	if n == 0 {
		v.Remains = nil
	}
	lost := v.lossRow != lossRow{}
	moved := v.copyRow != copyRow{} || lost
	if c.tail(v.Busy != 0 || v.rollout != rollout{} || v.fragmentRow != fragmentRow{} || moved) {
		c.i64(&v.Busy)
		v.rollout.code(c)
	}
	if c.tail(v.fragmentRow != fragmentRow{} || moved) {
		v.fragmentRow.code(c)
	}
	if c.tail(moved) {
		v.copyRow.code(c)
	}
	if c.tail(lost) {
		v.lossRow.code(c)
	}
}

func (m *Machine) applyVhostCreate(x *entry.VhostCreate, fragments entry.Fragments) {
	v, named := m.vhostByID(x.ID), m.vhost[x.Name]
	nameTaken := named != nil && named != v
	deleted := v != nil && v.Deleted
	switch {
	case nameTaken || deleted || m.restoringByID(x.ID) != nil:
		return
	case v != nil:
		m.changeVhost(v, x)
		return
	}
	v = m.createVhost(vhostRow{ID: x.ID, Name: x.Name, QueueType: x.QueueType, MaxQueues: none, MaxConnections: none}, fragments)
	for _, builtin := range builtinExchanges {
		if builtin.OnDemand {
			continue
		}
		x := v.addExchange(builtin.row(v), chosen{})
		m.touch(x)
		m.reportExchange(v, x)
	}
}

// createVhost adds a vhost without exchanges, under the group's next number.
func (m *Machine) createVhost(row vhostRow, fragments entry.Fragments) *vhost {
	m.header.Vhosts++
	m.touch(&m.header)
	row.Vhost = m.header.Vhosts
	row.Fragments = fragments
	v := newVhost(row)
	m.addVhost(v)
	v.Messages = uint64(v.fragment) << fragmentShift
	m.beginPulls(v)
	m.touch(v)
	return v
}

func (m *Machine) vhostByID(id string) *vhost {
	for _, v := range m.vhosts {
		if v.ID == id && !v.hidden() {
			return v
		}
	}
	return nil
}

// changeVhost updates a vhost's name and default queue type from the registry.
func (m *Machine) changeVhost(v *vhost, x *entry.VhostCreate) {
	defer m.assignName(v.Name)
	renamed := v.Name != x.Name
	if v.Name, v.QueueType = x.Name, x.QueueType; renamed {
		v.matchOwn(v.policies...)
	}
	m.vhost[v.Name] = v
	m.fx.outdated = m.fx.outdated || renamed
	m.touch(v)
}

func (m *Machine) addVhost(v *vhost) {
	v.header = &m.header
	v.reached = &m.work.Limits
	v.router.Limit(m.messageSteps())
	v.openFragment(m.group)
	v.openPulls()
	m.vhosts = append(m.vhosts, v)
	if v.claimsName(m.vhost[v.Name]) {
		m.vhost[v.Name] = v
	}
}

func newVhost(row vhostRow) *vhost {
	v := &vhost{
		vhostRow:    row,
		router:      route.New(),
		exchange:    make(map[string]*exchange),
		queue:       make(map[uint32]*queue),
		queueByName: make(map[string]*queue),
		consumer:    make(map[uint32]*consumer),
		binding:     make(map[string]*binding),
		byKey:       make(map[sessionKey]*session),
		namedOf:     make(map[string]uint32),
	}
	for _, x := range row.Remains {
		v.pendingPurges = append(v.pendingPurges, &pendingPurge{pendingPurgeRow: x})
	}
	return v
}

func (m *Machine) applyVhostDelete(x *entry.VhostDelete) {
	if v := m.vhostByID(x.ID); v != nil && !v.Deleted {
		m.deleteVhost(v)
	}
	if v := m.restoringByID(x.ID); v != nil {
		m.setPhase(v, entry.CopyDiscarded)
		m.deleteVhost(v)
	}
}

// deleteVhost ends a vhost's sessions and frees its name at once. Ticks free its other objects.
func (m *Machine) deleteVhost(v *vhost) {
	v.Deleted = true
	m.fx.Rebound = true
	m.fx.outdated = true
	m.touch(v)
	m.drainLater(v)
	m.assignName(v.Name)
	m.passOver(v, passVhostDeleted, 0)
}

// giveType adds the vhost's default queue type to a declare without one. It skips transient,
// exclusive and auto-delete queues, which cannot be quorum queues or streams.
func (v *vhost) giveType(x *entry.QueueDeclare) {
	hasDefault := v.QueueType == queueTypeQuorum || (v.QueueType == queueTypeStream && v.has(feature.Streams))
	if !hasDefault || !x.Durable || x.Exclusive || x.AutoDelete {
		return
	}
	table, err := message.ParseTable(x.Arguments)
	if _, ok := table.Get(argumentQueueType); ok || err != nil {
		return
	}
	x.Arguments = message.AppendTable(nil, append(table, message.Field{Key: argumentQueueType, Value: v.QueueType}))
}

func (m *Machine) applyVhostLimit(x *entry.VhostLimit) {
	if v := m.vhost[x.Vhost]; v != nil && m.acceptsSetting(v, x) {
		v.MaxQueues = max(x.MaxQueues, none)
		v.MaxConnections = max(x.Connections, none)
		m.recordSetting(v, x)
		m.touch(v)
	}
}

// checkQueueLimit refuses one more queue than the vhost may have.
func (v *vhost) checkQueueLimit(name string) (Code, string) {
	n := len(v.queues)
	if v.has(feature.DirectReplyQueues) {
		if n -= v.replies; isReplies(name) {
			return CodeOK, ""
		}
	}
	if v.MaxQueues == none || int64(n) < v.MaxQueues {
		return CodeOK, ""
	}
	return CodePreconditionFailed, fmt.Sprintf("cannot declare queue '%s': queue limit in vhost '%s' (%d) is reached",
		name, v.Name, v.MaxQueues)
}

// checkConnectionLimit returns an error text if the vhost has reached its connection limit, or "".
func (v *vhost) checkConnectionLimit(user string) string {
	if v.MaxConnections == none || int64(v.sessions.len()-v.reporting) < v.MaxConnections {
		return ""
	}
	return fmt.Sprintf("access to vhost '%s' refused for user '%s': connection limit (%d) is reached", v.Name, user, v.MaxConnections)
}
