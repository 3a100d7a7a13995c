package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/internal/sizes"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// vhostRow is the replicated part of a vhost.
type vhostRow struct {
	Vhost    uint32
	ID, Name string

	// These counters hold the last number that was given to a message, to a queue or deduplicating
	// exchange, to a consumer, and to a delayed message, retained message or will. They only rise,
	// and jump at a promotion, so no number is used twice.
	//
	// Invariant: no queue, consumer or delayed message has a number above its counter.
	Messages  uint64
	Queues    uint32
	Consumers uint32
	Delayed   uint64

	Deleted                   bool   // the vhost is deleted, and Ticks are freeing its objects
	QueueType                 string // the default queue type, "" for classic
	MaxQueues, MaxConnections int64  // none for no limit
	Remains                   []pendingPurgeRow
	Busy                      int64 // Unix microseconds until which it has used its share of the group's time
	rollout
	fragmentRow
	copyRow
	lossRow
	Origin originRow

	DelaysResume int64 // no delay ends before this time; see pauseDelays
	vhostDelays
	Tallies []sessionTally // oldest first
}

// vhost is a virtual host, one fragment of one, or one copy of a moving one.
type vhost struct {
	meta
	vhostRow
	header  *header // the group's header, for the feature level and the time
	reached *Limits // the group's counts of reached limits

	// delayed has the messages that wait for a delay, a retry, a route or a transfer.
	delayed vhostDelayed

	pendingPurges []*pendingPurge // messages of purged and deleted queues that Ticks free, oldest first
	drained       []*pendingPurge // finished purges, whose rows the next checkpoint deletes

	// unread has the dead letters that wait for the leader to read their record, and may also have
	// some that no longer wait. toRead counts those that still do.
	//
	// Invariant: every dead letter for which isUnread is true is in unread, and toRead is their
	// number.
	unread []*delayed
	toRead int

	// delaying lets a publish skip the check for delays.
	//
	// Invariant: the number of delayed exchanges.
	delaying int

	policies                 []*policy // policies, then operator policies, each by name
	ranking, operatorRanking ranking
	change                   *policyChange // the policy change in progress, or nil

	// lines has the commands that wait for the vhost's turn, by session, and deferred has its keys.
	// That list has no pointers, because those are slow to shift during a garbage collection.
	//
	// Invariant: deferred is sorted. No line is empty, and each is in the order of Place.
	lines    map[uint64]line
	deferred []uint64

	// returns has the timers of sessions and channels, which requeue deliveries, and timers has
	// those of all other objects.
	//
	// Invariant: an object is in its heap exactly if it has a deadline, and at that deadline.
	returns vhostTimers
	timers  vhostTimers
	delays  vhostTimers

	// timerHolds stops the vhost's timers while it is above 0.
	//
	// Invariant: the number of deferred tasks for which taskKind.holdsTimers is true.
	timerHolds int

	held      []*deferredCommand // those that have Held set, in no order
	overstays overstays

	unbinding  *unbinding        // of the teardown that is under way
	parameters []*vhostParameter // by component and name
	router     *route.Router

	// exchanges and exchange have all exchanges except the default one.
	//
	// Invariant: both have the same ones, and the list is sorted by name.
	exchanges []*exchange
	exchange  map[string]*exchange

	// queues, queue and queueByName have the vhost's queues.
	//
	// Invariant: all three have the same ones, and the list is sorted by id.
	queues      series[*queue]
	queue       map[uint32]*queue
	queueByName map[string]*queue

	// consumer finds a consumer by number.
	//
	// Invariant: it has exactly the consumers of the vhost's queues.
	consumer map[uint32]*consumer

	// bindings and binding have the vhost's bindings. The list's order differs between replicas, so
	// no result may depend on it.
	//
	// Invariant: both have the same ones, and a binding's field at is its index in the list.
	bindings []*binding
	binding  map[string]*binding

	// These tables have the optional rows of messages; see sidetable.go.
	//
	// Invariant: a row's Refs is the number of flagged references to its message, and every flagged
	// reference has a row.
	contents    sideRows[*content]
	annotations vhostAnnotations
	remarks     sideRows[*remarks]

	traced   map[uint64]*traced // by message
	sieve    *sieve
	sharing  annotation.Sharing // cache of recent annotation data
	settings *settings.Queue    // the last configured queue's settings, for the next to share

	// These counts let a publish or a declare skip the features that the vhost does not use.
	//
	// Invariant: rejecting is the number of queues that refuse messages when they are full,
	// deadLettering of those that dead-letter, and replies of those for direct reply-to. streams is
	// the number of streams.
	// argumentBytes is the total size of the queue arguments above largeArguments. byHeaders is the
	// number of bindings from headers exchanges.
	rejecting     int
	deadLettering int
	streams       int
	argumentBytes int
	replies       int
	byHeaders     int

	// namedReaders counts the consumers of streams that belong to attached named sessions.
	namedReaders int

	loops map[uint32]*loop // by queue, for those that have requeued a message

	// These fields cache the last lookup of each kind.
	//
	// Invariant: each is nil, or an object that has not been deleted.
	lastQueue    *queue
	lastConsumer *consumer
	lastExchange *exchange

	counted         []*Traffic // by node and protocol, in no order
	deadLettered    DeadLetters
	defaultExchange ExchangeCounters

	// delayedAt counts the messages that wait at each delayed exchange, for listings.
	//
	// Invariant: equal to a count over delayed, without zeros. delayedTotal is the sum.
	delayedAt       map[string]int
	delayedTotal    int
	delayedRestored int // the part of delayedTotal that is from a restore

	fresh       uint64 // the last message number before the command freshIn
	freshIn     uint64 // Machine.commands when fresh was set
	pulls       *pulls // nil unless it is a fragment
	pulledBelow uint64 // messages with lower numbers came from another fragment

	sizes sizes.Stored // Invariant: each sum equals a count over the vhost.

	// ready and unacked count messages for listings.
	//
	// Invariant: the sums of the queues' ready messages, and of their Unacked.
	ready   uint64
	unacked uint64

	// sessions has the vhost's sessions, and the next four fields describe the named ones.
	//
	// Invariant: sessions is sorted by id. detached is the number of named sessions without a
	// connection, detachedOf that number for each user, and namedOf the number of each user's named
	// sessions. Outside a teardown, byKey has every named session.
	sessions   series[*session]
	detached   int
	detachedOf map[string]int
	byKey      map[sessionKey]*session
	namesakes  map[string][]*session // by key, whatever the user; without exact keys and subscriber sessions
	namedOf    map[string]uint32

	// Invariant: kept is the number of sessions that have outlived their lease, and keptOf that number for
	// each user. detachedOf leaves those out.
	kept   int
	keptOf map[string]int

	// clients describes the connections with each client id.
	//
	// Invariant: it counts exactly the sessions for which isConnection is true.
	clients map[string]clientUse

	// taps lets publishes and deliveries skip the firehose.
	//
	// Invariant: the number of bindings from the firehose's exchange.
	taps int

	// reportQueues has the queues that may contain the broker's reports.
	//
	// Invariant: exactly the queues whose Holds is not empty, sorted by id.
	reportQueues []*queue

	// ignoring finds the objects for View.IgnoredArguments.
	//
	// Invariant: exactly the queues for which ignoredOf names an argument, and the exchanges whose
	// alternate exchange takes only the broker's messages.
	ignoring ignoring

	pausedQueues []*queue // sorted by id

	// stranded counts the dead letters that wait for a route, by the id of their queue.
	//
	// Invariant: equal to a count over delayed, without zeros.
	stranded map[uint32]int

	// reporting is subtracted from the counts of connections.
	//
	// Invariant: the number of sessions on which nodes publish their reports.
	reporting int
	// migrating does not count against MaxConnections: a migration has a session for each queue that it forwards.
	//
	// Invariant: the number of a migration's sessions.
	migrating int

	// noLocal lets a publish skip the check for no-local.
	//
	// Invariant: the number of queues and subscriptions that skip their own client's messages.
	noLocal int

	// groupSources lets a publish skip the search for the keys of message groups.
	//
	// Invariant: the number of queues with each value of x-message-group-key, without zeros.
	groupSources map[string]int

	fragment int // its place among Fragments
	journal  journal
	keys     vhostKeys
	topics
}

func (v *vhost) key(dst []byte) []byte { return codec.Key(dst, tableVhost, uint64(v.Vhost)) }
func (v *vhostRow) code(c *codec.Coder) {
	c.U32(&v.Vhost)
	c.Text(&v.ID)
	c.Text(&v.Name)
	c.U64(&v.Messages)
	c.U32(&v.Queues)
	c.U32(&v.Consumers)
	c.U64(&v.Delayed)
	c.Bool(&v.Deleted)
	c.Text(&v.QueueType)
	c.I64(&v.MaxQueues)
	c.I64(&v.MaxConnections)
	n := uint64(len(v.Remains))
	c.Count(&n)
	if !c.Encoding {
		v.Remains = make([]pendingPurgeRow, n)
	}
	for i := range v.Remains {
		v.Remains[i].code(c)
	}
	if n == 0 {
		v.Remains = nil
	}
	delayed := v.vhostDelays != vhostDelays{} || len(v.Tallies) > 0
	hasOrigin := v.Origin != originRow{} || v.DelaysResume != 0 || delayed
	lost := v.lossRow != lossRow{} || hasOrigin
	moved := v.copyRow != copyRow{} || lost
	if c.Tail(v.Busy != 0 || v.rollout != rollout{} || v.fragmentRow != fragmentRow{} || moved) {
		c.I64(&v.Busy)
		v.rollout.code(c)
	}
	if c.Tail(v.fragmentRow != fragmentRow{} || moved) {
		v.fragmentRow.code(c)
	}
	if c.Tail(moved) {
		v.copyRow.code(c)
	}
	if c.Tail(lost) {
		v.lossRow.code(c)
	}
	if c.Tail(hasOrigin) {
		v.Origin.code(c)
	}
	if c.Tail(v.DelaysResume != 0 || delayed) {
		c.I64(&v.DelaysResume)
	}
	if c.Tail(delayed) {
		v.vhostDelays.code(c)
	}
	if c.Tail(len(v.Tallies) > 0) {
		codec.Each(c, &v.Tallies, func(t *sessionTally) { t.code(c) })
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
	m.noteAlarm(v)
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
	v.beginPulls(&m.context)
	m.touch(v)
	return v
}

func (m *View) vhostByID(id string) *vhost {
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
	if renamed && m.has(feature.RestoreInPlace) && !m.replaying { // the policies may give the new name another confirm mode
		m.linked(x.Kind(), "")
	}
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
		namesakes:   make(map[string][]*session),
		keptOf:      make(map[string]int),
		detachedOf:  make(map[string]int),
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
	hasDefault := v.QueueType == settings.TypeQuorum || (v.QueueType == settings.TypeStream && v.has(feature.Streams))
	if !hasDefault || !x.Durable || x.Exclusive || x.AutoDelete {
		return
	}
	table, err := message.ParseTable(x.Arguments)
	if _, ok := table.Get(settings.ArgumentQueueType); ok || err != nil {
		return
	}
	x.Arguments = message.AppendTable(nil, append(table, message.Field{Key: settings.ArgumentQueueType, Value: v.QueueType}))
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
	n := v.queues.len()
	if v.has(feature.DirectReplyQueues) {
		n -= v.replies
		if isReplies(name) {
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
	if v.MaxConnections == none || int64(v.limitedSessions()-v.kept) < v.MaxConnections {
		return ""
	}
	return fmt.Sprintf("access to vhost '%s' refused for user '%s': connection limit (%d) is reached", v.Name, user, v.MaxConnections)
}

// MigrationPeer stands in place of the client's address in the connection names of a cluster's own migration.
const MigrationPeer = "understudy migration"

func isMigration(connection string) bool { return strings.HasPrefix(connection, MigrationPeer+" -> ") }

// countMigrating adds a session to (n = 1) or removes it from (n = -1) those of its vhost's migration, if it is one.
func (s *session) countMigrating(n int) {
	if isMigration(s.Connection) {
		s.vhost.migrating += n
	}
}

// limitedSessions returns the number of a vhost's sessions that are not the broker's own.
func (v *vhost) limitedSessions() int {
	if v.has(feature.UnlimitedMigrations) {
		return v.sessions.len() - v.reporting - v.migrating
	}
	return v.sessions.len() - v.reporting
}

// HeldVhost is a vhost as its data group has it.
type HeldVhost struct {
	ID, Name, QueueType string
	Fragments           entry.Fragments
	Restoring           bool // its restore from a backup is incomplete; only HeldVhosts lists it
}

// HeldVhosts lists this group's vhosts in no order, except those being deleted.
func (m *View) HeldVhosts() []HeldVhost {
	list := make([]HeldVhost, 0, len(m.vhosts))
	for _, v := range m.vhosts {
		if v.listed() || v.restoring() {
			list = append(list, HeldVhost{ID: v.ID, Name: v.Name, QueueType: v.QueueType, Fragments: v.Fragments, Restoring: v.restoring()})
		}
	}
	return list
}

// HeldVhost returns the vhost with that id, or false if it is unknown or being deleted.
func (m *View) HeldVhost(id string) (HeldVhost, bool) {
	v := m.vhostByID(id)
	if v == nil || v.Deleted {
		return HeldVhost{}, false
	}
	return HeldVhost{ID: v.ID, Name: v.Name, QueueType: v.QueueType, Fragments: v.Fragments}, true
}

// drainVhost frees a vhost's pending purges, and its objects if it is deleted. It reports whether
// it has finished.
func (m *Machine) drainVhost(v *vhost) (done bool) {
	m.touch(v)
	if !m.drainPurges(v) || (v.Deleted && !m.takeApart(v)) {
		return false
	}
	at, _ := searchVhost(m.draining, v.Vhost)
	m.draining = slices.Delete(m.draining, at, at+1)
	return true
}

// takeApart frees the objects of a deleted vhost, and then the vhost. It reports whether it has
// finished.
func (m *Machine) takeApart(v *vhost) bool {
	if len(v.deferred) > 0 {
		return false
	}
	for ; v.queues.len() > 0; m.clearLeft-- {
		q := v.queues.newest()
		if m.clearLeft <= 0 || m.sliceSpent() || m.deleteQueueLater(q) {
			return false
		}
		m.deleteQueue(q)
		if !m.drainPurges(v) || v.tearingDown() {
			return false
		}
	}
	for ; v.delayed.len() > 0; m.clearLeft-- {
		if m.clearLeft <= 0 {
			return false
		}
		x := m.openDelayed(v, v.delayed.newest())
		x.end(&m.context)
		if m.observer != nil {
			m.observer.focus(x.content(v))
			m.observer.routing(IncidentDeleted, v, nil, "deleted with its vhost")
		}
		m.live.RemoveParts(x.Parts)
		r := x.ref()
		m.dispose(v, nil, &r)
	}
	for ; len(v.exchanges) > 0; m.clearLeft-- {
		x := v.exchanges[len(v.exchanges)-1]
		if m.clearLeft <= 0 || m.sliceSpent() || m.deleteExchangeLater(v, x) {
			return false
		}
		m.deleteExchange(v, x)
		if v.tearingDown() {
			return false
		}
	}
	if !m.drainKeys(v) || !m.drainStored(v) {
		return false
	}
	v.ranking = nil
	v.operatorRanking = nil
	v.policies = withdraw(&m.context, v.policies, func(*policy) bool { return true })
	v.parameters = withdraw(&m.context, v.parameters, func(*vhostParameter) bool { return true })
	v.endPulls(&m.context)
	at, _ := searchVhost(m.vhosts, v.Vhost)
	m.vhosts = slices.Delete(m.vhosts, at, at+1)
	v.gone = true
	return true
}
