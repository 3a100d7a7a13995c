package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// This file reads a vhost out of the replayed state of a backup. restore_items.go turns the result
// into the items of a restore.

// Salvage is a vhost of a backup, without the contents of its messages. It takes about 50 bytes for
// each message in a queue. Set Expire and Now, and then pass it to View.Salvage.
type Salvage struct {
	// Expire keeps the times at which messages expire. Otherwise the restored messages never expire,
	// and the maximum age of a stream counts from the restore.
	Expire bool
	Now    int64 // the time of the restore, Unix ms

	counts   SalvageCounts
	topology []restoreItem // in the order of the restore
	bindings []restoreItem
	limits   entry.VhostLimit
	queues   []*salvagedQueue
	byName   map[string]*salvagedQueue
	messages []salvagedMessage
	transit  []salvagedTransit
	received map[[2]uint64]uint64 // the last sequence of a pull, by the groups of origin and destination
	parts    map[uint64][]message.Part
	shared   map[string]string // equal histories share their memory
	others   []salvagedItem    // delayed and retained messages
	streams  []salvagedStream
}

// SalvageCounts says which objects a restore brings back, and which of them need attention.
type SalvageCounts struct {
	Queues, Exchanges, Bindings, Policies int
	Sessions                              int // named sessions, which are left out

	Messages       uint64 // in queues, including those that were unacknowledged
	Unacknowledged uint64
	Streamed       uint64
	Retained       uint64
	Delayed        uint64 // at delayed exchanges
	Expiring       uint64 // queued and retained messages that had a TTL
	Expired        uint64 // the part of Expiring whose TTL has passed
	Letters        uint64 // dead letters on their way, which return to their queues
	LostLetters    uint64 // dead letters whose queue was deleted, which are left out

	Exclusive  []string // exclusive queues with messages, which become ordinary queues
	AutoDelete []string // auto-delete queues with messages
	Aging      []string // streams with a maximum age
}

// salvagedQueue sums up a queue over the fragments of its vhost.
type salvagedQueue struct {
	name       string
	declare    restoreItem
	paused     bool
	exclusive  bool
	autoDelete bool
	length     int64
}

// left reports whether the restore leaves the queue out: no client would use an empty exclusive queue.
func (q *salvagedQueue) left() bool { return q.exclusive && q.length == 0 }

type salvagedMessage struct {
	number  uint64
	loc     message.Loc
	size    uint32
	group   uint32
	queue   *salvagedQueue
	history string
}

// salvagedTransit is a message on its way to another fragment, which may have received it already.
type salvagedTransit struct {
	salvagedMessage
	to, sequence uint64
}

// salvagedItem is an item whose content is yet to be read.
type salvagedItem struct {
	restoreItem
	group   uint64
	content Content
}

type salvagedStream struct {
	name          string
	group, number uint64
	ages          bool
	segments      []segmentRow // the last is the open one
}

// Salvage adds this group's copy of a vhost to s, and reports whether the group has it. For a
// fragmented vhost, call it in each group, beginning with that of the first fragment.
func (m *View) Salvage(k entry.CopyKey, s *Salvage) bool {
	v := m.copyBy(k)
	if v == nil {
		return false
	}
	if s.byName == nil {
		s.byName = map[string]*salvagedQueue{}
		s.received = map[[2]uint64]uint64{}
		s.parts = map[uint64][]message.Part{}
		s.shared = map[string]string{}
		s.addTopology(v)
	}
	x := salvager{s, v, m.group}
	for q := range v.queues.all() {
		x.addQueue(q)
	}
	for q, c := range v.pendingCopies() {
		x.addPendingCopy(q, c)
	}
	v.sessions.each(x.addSession)
	v.eachDelayed(x.addDelayed)
	v.retained.each(x.addRetained)
	for i, from := range v.Fragments.Groups() {
		s.received[[2]uint64{from, m.group}] = v.pulls.Peers[i].Received
	}
	return true
}

func commandItem(cmd entry.Command, reports reportAccess) restoreItem {
	return restoreItem{Kind: itemCommand, Reports: reports, Content: entry.Append(nil, cmd)}
}

// addTopology adds everything that the fragments of a vhost have in common, except for the queues.
func (s *Salvage) addTopology(v *vhost) {
	s.limits = entry.VhostLimit{MaxQueues: v.MaxQueues, Connections: v.MaxConnections}
	s.counts.Policies = len(v.policies)
	for _, p := range v.policies {
		s.topology = append(s.topology, commandItem(&entry.PolicySet{
			Name: p.Name, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Operator: p.Operator, Definition: p.Definition,
		}, reportAccess{}))
	}
	for _, x := range v.exchanges {
		builtin := Builtin(x.Name)
		if builtin.Name != "" && !builtin.OnDemand {
			continue
		}
		s.counts.Exchanges++
		s.topology = append(s.topology, commandItem(&entry.ExchangeDeclare{
			Name: x.Name, Type: x.typeName(), Passive: builtin.OnDemand,
			Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal, Arguments: x.Arguments, Hashing: x.hashing().ForCopy(),
		}, reportAccess{}))
	}
	for _, b := range v.bindings {
		to := b.info(v).Copy()
		switch {
		case b.queue == nil:
			s.bindings = append(s.bindings, commandItem(&entry.ExchangeBind{Binding: to}, reportAccess{Shuns: b.Shuns}))
		case b.queue.Owner == 0 && !isReplies(b.Destination):
			s.bindings = append(s.bindings, commandItem(&entry.QueueBind{Binding: to}, reportAccess{}))
		}
	}
}

// salvager adds one copy or fragment of a vhost to a Salvage.
type salvager struct {
	*Salvage
	v     *vhost
	group uint64
}

func (x *salvager) addQueue(q *queue) {
	if q.gone || isReplies(q.Name) {
		return
	}
	sum := x.byName[q.Name]
	if sum == nil {
		sum = salvageQueue(q)
		x.byName[q.Name] = sum
		x.queues = append(x.queues, sum)
	}
	if s := q.stream; s != nil {
		found := salvagedStream{name: q.Name, group: x.group, number: s.number(), ages: q.set.maxAge != none}
		for _, closed := range s.closed {
			found.segments = append(found.segments, closed.segmentRow)
		}
		found.segments = append(found.segments, segmentRow{Next: s.Next, segment: s.segment})
		x.streams = append(x.streams, found)
		x.counts.Streamed += s.count
	}
	q.ready.each(func(r ready.Ref) { x.addMessage(q, r) })
}

func salvageQueue(q *queue) *salvagedQueue {
	exclusive := q.Owner != 0
	declare := &entry.QueueDeclare{
		Name: q.Name, Durable: q.Durable || exclusive, AutoDelete: q.AutoDelete && !exclusive,
		Generated: q.Generated || reserved(q.Name), Arguments: q.argumentsForRestore(),
	}
	return &salvagedQueue{
		name: q.Name, declare: commandItem(declare, q.reportAccess), paused: q.Paused, exclusive: exclusive,
		autoDelete: declare.AutoDelete,
	}
}

// addMessage adds a message of a queue, which is nil if it was deleted.
func (x *salvager) addMessage(q *queue, r ready.Ref) {
	if found, ok := x.messageOf(q, &r); ok {
		x.messages = append(x.messages, found)
	}
}

// addPendingCopy adds a confirmed message that had not yet reached its queue.
func (x *salvager) addPendingCopy(q *queue, c pendingCopy) {
	if x.byName[q.Name] == nil {
		return
	}
	r := ready.Ref{Number: c.number, Loc: uint64(c.loc), Size: uint32(len(c.cmd.Record)), Flags: q.laneOf(c.rank) << priorityShift}
	h := q.historyOf(&r)
	h.Scheduled = deliveryTimeOf(&c.record) > x.v.header.Stamp && x.v.has(feature.ScheduledMessages)
	if ttl := q.ttlOf(c.ttl); ttl != none {
		h.Expires = max(x.v.header.Stamp+ttl, 1)
	}
	if q.set.deadLetters {
		h.Annotations = annotationDataOf(&c.record, c.rank)
	}
	x.messages = append(x.messages, x.messageWith(q, &r, c.parts, h))
}

func (x *salvager) messageOf(q *queue, r *ready.Ref) (found salvagedMessage, ok bool) {
	if q == nil || x.byName[q.Name] == nil {
		return found, false
	}
	return x.messageWith(q, r, x.v.partsOf(r), q.historyOf(r)), true
}

// messageWith counts a message of a queue that the restore includes, and returns it.
func (x *salvager) messageWith(q *queue, r *ready.Ref, parts []message.Part, h history) salvagedMessage {
	sum := x.byName[q.Name]
	sum.length++
	if parts != nil {
		x.parts[r.Number] = parts
	}
	h.Expires = x.expiry(h.Expires)
	h.tracing = tracing{}
	return salvagedMessage{r.Number, message.Loc(r.Loc), r.Size, uint32(x.group), sum, x.share(h.append(nil))}
}

// expiry counts a message that expires at a time, and returns the time that the restore gives it.
func (s *Salvage) expiry(at int64) int64 {
	if at == 0 {
		return 0
	}
	s.counts.Expiring++
	if at <= s.Now {
		s.counts.Expired++
	}
	if !s.Expire {
		return 0
	}
	return at
}

// sharedHistories is the number of recent histories that later messages may share.
const sharedHistories = 1024

func (s *Salvage) share(history []byte) string {
	text, known := s.shared[string(history)]
	if known {
		return text
	}
	if len(s.shared) >= sharedHistories {
		clear(s.shared)
	}
	text = string(history)
	s.shared[text] = text
	return text
}

// addSession returns a session's unacknowledged messages to their queues.
func (x *salvager) addSession(s *session) {
	if s.parks() {
		x.counts.Sessions++
	}
	for _, h := range s.channels {
		h.flight.Each(func(_ uint64, r *ledger.Record) {
			if q := x.v.queue[r.Queue]; q != nil && (r.Flags&flagNoAck == 0 || s.subscriber == nil) {
				ref := r.Ref
				ref.Flags = ref.Flags&^flagNoAck | flagRedelivered
				x.counts.Unacknowledged++
				x.addMessage(q, ref)
			}
		})
	}
}

func (x *salvager) addDelayed(d *delayed) {
	q := x.v.queue[d.Queue]
	switch {
	case d.To != 0:
		if found, ok := x.messageOf(q, new(d.ref())); ok {
			x.transit = append(x.transit, salvagedTransit{found, d.To, d.ID})
		}
	case d.Died != 0 && q == nil:
		x.counts.LostLetters++
	case d.Died != 0:
		x.counts.Letters++
		x.addMessage(q, d.ref())
	case d.Scheduled && x.byName[q.Name] != nil:
		r := d.ref()
		h := q.historyOf(&r)
		h.Scheduled = true
		x.messages = append(x.messages, x.messageWith(q, &r, x.v.partsOf(&r), h))
	case d.Queue != 0:
		x.addMessage(q, d.ref())
	default:
		item := restoreItem{
			Kind: itemDelayed, Name: d.Exchange, Stamp: d.Until, TTL: none, Reports: reportAccess{Shuns: d.Skips},
			History: (&history{Annotations: d.Annotations.annotationData}).append(nil),
		}
		if x.Expire {
			item.TTL = d.TTL
		}
		x.counts.Delayed++
		x.others = append(x.others, salvagedItem{item, x.group, Content{Loc: d.Loc, Size: d.Size, Parts: d.Parts}})
	}
}

func (x *salvager) addRetained(r *storedMessage) {
	x.counts.Retained++
	item := restoreItem{Kind: itemRetained, Stamp: x.expiry(r.Due)}
	if r.Principal != "" {
		item.Kind = itemUserRetained
		item.Name = r.Principal
	}
	x.others = append(x.others, salvagedItem{item, x.group, Content{Loc: r.Loc, Size: r.Size, Parts: r.Parts}})
}

// settleTransit keeps the messages on their way between fragments that have not arrived.
func (s *Salvage) settleTransit() {
	for _, x := range s.transit {
		if x.sequence > s.received[[2]uint64{uint64(x.group), x.to}] {
			s.messages = append(s.messages, x.salvagedMessage)
		} else {
			x.queue.length--
		}
	}
	s.transit = nil
}

// Counts describes the restore. Call it after the last View.Salvage.
func (s *Salvage) Counts() SalvageCounts {
	s.settleTransit()
	c := s.counts
	c.Messages = uint64(len(s.messages))
	c.Bindings = len(s.bindings)
	names := func(matches func(*salvagedQueue) bool) (list []string) {
		for _, q := range s.queues {
			if !q.left() && matches(q) {
				list = append(list, q.name)
			}
		}
		slices.Sort(list)
		return list
	}
	c.Queues = len(names(func(*salvagedQueue) bool { return true }))
	c.Exclusive = names(func(q *salvagedQueue) bool { return q.exclusive })
	c.AutoDelete = names(func(q *salvagedQueue) bool { return q.autoDelete && q.length > 0 })
	for _, x := range s.streams {
		if x.ages {
			c.Aging = append(c.Aging, x.name)
		}
	}
	return c
}
