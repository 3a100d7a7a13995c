package core

import (
	"cmp"
	"slices"
)

// PolicyInfo is a policy or operator policy, for listings.
type PolicyInfo struct {
	Vhost, Name, Pattern, ApplyTo string
	Priority                      int64
	Operator                      bool
	Definition                    []byte // a field table
}

// Policies lists a vhost's policies and then its operator policies, by name.
func (m *View) Policies(vhost string) []PolicyInfo {
	v := m.vhost[vhost]
	if v == nil {
		return nil
	}
	list := make([]PolicyInfo, 0, len(v.policies))
	for _, p := range v.policies {
		list = append(list, PolicyInfo{Vhost: v.Name, Name: p.Name, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority,
			Operator: p.Operator, Definition: p.Definition})
	}
	return list
}

// QueueInfo is a queue, for listings.
type QueueInfo struct {
	Vhost, Name                    string
	Durable, Exclusive, AutoDelete bool
	Owner                          uint64 // session of an exclusive queue, 0 for others
	Ready                          int    // messages
	Unacknowledged                 int    // messages in flight that await a settlement
	ReadyBytes                     uint64 // stored size of the ready messages, including properties
	UnacknowledgedBytes            uint64 // stored size of the unacknowledged messages
	Waiting                        int    // messages that wait for a retry, and pending dead letters
	MemoryBytes                    uint64 // approximate; excludes the bodies, which are on disk
	Consumers                      int
	Arguments                      []byte // a field table, as declared
	Policy, OperatorPolicy         string // names of the effective policies, "" for none
	DeliveryLimit                  int64  // how often a delivery of a message may fail, -1 for any number
	LetterNext                     bool   // the message that is served next is a dead letter
	Paused                         bool   // deliveries are suspended
	Active                         string // tag of the single active consumer, or ""
	Counters                       QueueCounters
	Stream                         *StreamInfo // nil unless the queue is a stream
	// Created and Purged are the topology versions at which the queue was created and last purged.
	// They are 0 unless the vhost is fragmented.
	Created, Purged uint64
	// HeldBack counts the dead letters whose last routing exceeded the work limit. It is not
	// replicated state: a restarted replica counts each only from its next attempt.
	HeldBack int
	// LettersPaused is set while a memory alarm pauses the queue's expiry and overflow.
	LettersPaused bool
	// Share is this fragment's part of the queue's length limits. It is set only in a fragmented
	// vhost.
	Share *QueueShare
	// Groups is nil unless the queue has message groups.
	Groups *GroupsInfo
}

func (s *streamState) info() *StreamInfo {
	x, readers := s.oldest(), map[uint64]int{}
	for _, at := range s.readers {
		readers[at.node] = at.count
	}
	return &StreamInfo{First: x.First, Next: s.Next, Since: x.Since, Segments: len(s.closed) + 1, Readers: readers}
}

// SessionInfo is a session, for listings.
type SessionInfo struct {
	ID, Epoch                    uint64
	Vhost, User, Key, Connection string
	Node, Incarnation            uint64
	Channels                     int
	InFlight                     int // deliveries, no-ack ones that are not yet written included
	// These fields are set only for a named session, which is one with a Key.
	Attached     bool
	Process      string
	Expiry       uint32 // seconds
	KeepInFlight bool
	ExpiresAt    int64 // Unix ms, 0 while attached
	// Owner identifies an external user; it is "" for a local one.
	Owner string
	// AtLimit is set while deliveries pause because too many are in flight.
	AtLimit bool
	// NamedExact is set while a session with a name of its own is also an exact one.
	NamedExact bool `json:",omitempty"`
	// Reached is from the last entry.LeaseUpdate of an exact session.
	Reached string `json:",omitempty"`
}

func (s *session) info() SessionInfo {
	x := SessionInfo{ID: s.ID, Epoch: s.Epoch, Vhost: s.vhost.Name, User: s.User, Owner: s.Owner, Key: s.Key, Connection: s.Connection,
		Node: s.Node, Incarnation: s.Incarnation, InFlight: s.inFlight(), Attached: s.attached(),
		Process: s.Process, Expiry: s.Expiry, KeepInFlight: s.KeepInFlight, AtLimit: s.pressure() != belowLimit,
		NamedExact: s.exact() && s.parks()}
	if s.exact() {
		x.Reached = s.transcript.Reached
	}
	for _, h := range s.channels {
		if !h.Parked {
			x.Channels++
		}
	}
	if !s.attached() {
		if at := s.expires(); at != 0 {
			x.ExpiresAt = at + s.unexcused()
		}
	}
	return x
}

// SessionCounts has statistics of sessions since the process started. It is not replicated state.
type SessionCounts struct {
	Attached    uint64 // attachments of any session
	Resumed     uint64 // attaches to a detached session
	TakenOver   uint64 // attaches to a session that still had a connection
	Expired     uint64
	Redelivered uint64 // deliveries sent again after a resume
	Duplicates  uint64 // publishes that had been enqueued before
}

// SessionCounts returns the statistics of sessions. Every replica counts the same entries.
func (m *View) SessionCounts() SessionCounts { return m.counts }

// ChannelInfo is an open channel, for listings.
type ChannelInfo struct {
	Session          SessionInfo
	Number           uint16
	Confirm, Tx      bool
	Prefetch         uint32 // of new consumers, 0 is no limit
	GlobalPrefetch   uint32 // of the whole channel, 0 is no limit
	Unacknowledged   int    // deliveries that await a settlement
	Consumers        int
	PendingPublishes int // uncommitted publishes
	PendingSettles   int // uncommitted settlements
}

func (c *consumer) reading() *ReadingInfo {
	if !c.Reads {
		return nil
	}
	at, _ := c.start()
	return &ReadingInfo{Offset: at.Offset, Lag: c.queue.stream.from(at.Offset)}
}

// from returns the number of messages at or after offset.
func (s *streamState) from(offset uint64) uint64 {
	n := s.Next - min(max(s.First, offset), s.Next)
	for i := len(s.closed) - 1; i >= 0 && s.closed[i].Next > offset; i-- {
		n += s.closed[i].Next - max(s.closed[i].First, offset)
	}
	return n
}

// Nodes lists every node ever registered in the group, by id.
func (m *View) Nodes() []NodeInfo {
	list := make([]NodeInfo, 0, len(m.nodes))
	for _, n := range m.nodes {
		list = append(list, NodeInfo{Node: n.Node, Incarnation: n.Incarnation, Nonce: n.Nonce, Seq: n.Seq, Up: n.Up, Alarms: n.Alarms})
	}
	return list
}

// Vhosts lists the group's vhosts by name.
func (m *View) Vhosts() []VhostInfo {
	list := make([]VhostInfo, 0, len(m.vhosts))
	m.EachVhost(func(v VhostInfo) { list = append(list, v) })
	slices.SortFunc(list, func(a, b VhostInfo) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// EachVhost visits what Vhosts lists, in any order.
func (m *View) EachVhost(visit func(VhostInfo)) {
	for _, v := range m.vhosts {
		if v.listed() {
			visit(v.info())
		}
	}
}

func (v *vhost) info() VhostInfo {
	return VhostInfo{
		Name:           v.Name,
		ID:             v.ID,
		Queues:         v.queues.len() - v.replies,
		Exchanges:      len(v.exchanges) + 1,
		Consumers:      len(v.consumer),
		Sessions:       v.sessions.len() - v.reporting,
		Named:          len(v.byKey),
		Detached:       v.detached,
		Ready:          v.ready,
		Unacknowledged: v.unacked,
		Delayed:        v.delayedTotal,
		Retained:       v.retained.len(),
		RetainedBytes:  v.retained.bytes,
		StoredBytes:    v.sizes.Total() + uint64(v.retained.bytes),
		MemoryBytes:    v.memory(),
		MaxQueues:      v.MaxQueues,
		MaxConnections: v.MaxConnections,
		Fragments:      v.Fragments,
		Fragment:       v.fragment,
		Backlogged:     len(v.deferred) > 0,
		TearingDown:    v.tearingDown(),
	}
}

// Vhost is one vhost, for listings; false if the group does not have it.
func (m *View) Vhost(name string) (VhostInfo, bool) {
	v := m.vhost[name]
	if v == nil {
		return VhostInfo{}, false
	}
	return v.info(), true
}

// Occupant returns the anonymous or exact session that owns an exclusive queue, and its node. It returns
// zeros if there is no owner, or the owner is a named session, which outlives its connection.
func (m *View) Occupant(vhost, name string) (session, node uint64) {
	v := m.vhost[vhost]
	if v == nil || v.queueByName[name] == nil {
		return 0, 0
	}
	s := m.session[v.queueByName[name].Owner]
	if s == nil || s.parks() {
		return 0, 0
	}
	if s.exact() && !s.attached() {
		return s.ID, NoNode
	}
	return s.ID, s.Node
}

// Queue describes one queue, and reports whether it exists.
func (m *View) Queue(vhost, name string) (QueueInfo, bool) {
	v := m.vhost[vhost]
	if v == nil || v.queueByName[name] == nil {
		return QueueInfo{}, false
	}
	return v.queueByName[name].info(), true
}

func (q *queue) info() QueueInfo {
	var active string
	if c := q.vhost.consumer[q.Active]; c != nil && q.set.SingleActive {
		active = c.Tag
	}
	x := QueueInfo{
		Share:               q.shareInfo(),
		Groups:              q.groupsInfo(),
		Active:              active,
		DeliveryLimit:       q.deliveryLimit(),
		LetterNext:          q.leadsWithLetter(),
		Paused:              q.Paused,
		Counters:            q.counters,
		Vhost:               q.vhost.Name,
		Name:                q.Name,
		Durable:             q.Durable,
		Exclusive:           q.Owner != 0,
		AutoDelete:          q.AutoDelete,
		Owner:               q.Owner,
		Ready:               q.messages(),
		Unacknowledged:      int(q.Unacked),
		ReadyBytes:          q.bytes,
		Waiting:             q.delayed.len(),
		UnacknowledgedBytes: q.flying,
		Consumers:           q.consumers.len(),
		MemoryBytes:         q.memory(),
		LettersPaused:       q.lettersPaused(),
		HeldBack:            int(q.heldBack),
		Arguments:           q.Arguments,
		Policy:              q.policy.nameOf(),
		OperatorPolicy:      q.operator.nameOf(),
		Created:             q.Created,
		Purged:              q.Purged,
	}
	if q.stream != nil {
		x.ReadyBytes = q.stream.bytes
		x.Stream = q.stream.info()
	}
	return x
}

// ExchangeType is an exchange's type; false if there is no such exchange.
func (m *View) ExchangeType(vhost, name string) (string, bool) {
	v := m.vhost[vhost]
	if v == nil || v.exchange[name] == nil {
		return "", false
	}
	return v.exchange[name].typeName(), true
}

// Exchange returns one exchange of a vhost, and false if there is none. The default exchange is "".
func (m *View) Exchange(vhost, name string) (ExchangeInfo, bool) {
	v := m.vhost[vhost]
	switch {
	case v != nil && name == "":
		return v.defaultExchangeInfo(), true
	case v == nil || v.exchange[name] == nil:
		return ExchangeInfo{}, false
	}
	return v.exchange[name].info(v), true
}

func (v *vhost) defaultExchangeInfo() ExchangeInfo {
	return ExchangeInfo{Vhost: v.Name, Type: "direct", Durable: true, Counters: v.defaultExchange}
}

func (x *exchange) info(v *vhost) ExchangeInfo {
	return ExchangeInfo{Vhost: v.Name, Name: x.Name, Type: x.typeName(), Durable: x.Durable,
		AutoDelete: x.AutoDelete, Internal: x.Internal, Arguments: x.Arguments, Hashing: x.hashing(),
		Policy: x.policy.nameOf(), OperatorPolicy: x.operator.nameOf(), Counters: x.counters, Delayed: v.delayedAt[x.Name]}
}

func (b *binding) info(v *vhost) BindingInfo {
	x := BindingInfo{Vhost: v.Name, Source: b.Source, Destination: b.Destination, ToQueue: b.ToQueue, Key: b.Key, Arguments: b.Arguments}
	if x.Position = b.portablePosition(v); x.Position != 0 {
		x.Hashing = b.source.hashing()
	}
	return x
}

// BindingsFrom returns the bindings of one exchange to a queue or another exchange, in no order. A
// node that serves clients uses BindingsTo instead.
func (m *View) BindingsFrom(vhost, source, destination string, toQueue bool) (list []BindingInfo) {
	v := m.vhost[vhost]
	if v == nil || v.exchange[source] == nil {
		return nil
	}
	var to []*binding
	if q := v.queueByName[destination]; toQueue && q != nil {
		to = q.bindings
	} else if x := v.exchange[destination]; !toQueue && x != nil {
		to = x.to
	}
	for _, b := range to {
		if b.Source == source {
			list = append(list, b.info(v))
		}
	}
	return list
}

// Add adds the numbers of the same queue in another fragment.
func (q *QueueInfo) Add(x *QueueInfo) {
	q.Ready += x.Ready
	q.Unacknowledged += x.Unacknowledged
	q.ReadyBytes += x.ReadyBytes
	q.UnacknowledgedBytes += x.UnacknowledgedBytes
	q.Waiting += x.Waiting
	q.HeldBack += x.HeldBack
	q.MemoryBytes += x.MemoryBytes
	q.Consumers += x.Consumers
	q.LetterNext = q.LetterNext || x.LetterNext
	a, b := &q.Counters, &x.Counters
	a.Published += b.Published
	a.Delivered += b.Delivered
	a.DeliveredNoAck += b.DeliveredNoAck
	a.Redelivered += b.Redelivered
	a.Got += b.Got
	a.GotNoAck += b.GotNoAck
	a.GotEmpty += b.GotEmpty
	a.Acknowledged += b.Acknowledged
}
