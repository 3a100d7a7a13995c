package core

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/grouping"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// queueRow is the replicated part of a queue, apart from its messages.
type queueRow struct {
	Vhost      uint32
	ID         uint32
	Name       string
	Durable    bool
	AutoDelete bool
	Generated  bool
	Paused     bool // deliveries are suspended

	// Behind is set when a command has run out of budget, so that a Tick must continue the
	// deliveries.
	//
	// Invariant: unless it is set, no consumer with credit waits while the queue has a message for
	// it. A pause, a fence, a teardown and a move of the vhost are the exceptions.
	Behind bool

	// Stretched lets the queue exceed its x-max-length; see subscriber_stretch.go.
	Stretched bool

	// Invariant: no kind of report is in both Holds and Shuns.
	reportAccess

	// Owner is the session of an exclusive queue, and 0 for any other queue.
	//
	// Invariant: the queue is in that session's list exclusive.
	Owner uint64

	// Unacked counts the queue's deliveries that await a settlement.
	//
	// Invariant: equal to a count over all channels, without no-ack deliveries.
	Unacked uint32

	// Active is the number of the single active consumer.
	//
	// Invariant: it is one of the queue's consumers if the queue has x-single-active-consumer and
	// any consumer, and otherwise 0.
	Active uint32

	// Turns is the last position assigned in the consumers' round-robin order.
	//
	// Invariant: no consumer's Turn is higher.
	Turns uint64

	First     uint64   // number of the first ready message; earlier ones in the first chunk are consumed
	Firsts    []uint64 // like First, for the priority lanes 1 and up
	Used      int64    // start of the countdown for x-expires or abandonedExpiry; 0 for none
	Arguments []byte
	naming
	chosenRow
	milestones

	KeysAfter uint64 // a purge has voided the deduplication keys of the messages up to this number

	reserveRow
	groupsRow
	letterPause
	queueDelays
}

// queue is a classic queue, a quorum queue or a stream.
type queue struct {
	meta
	queueRow

	delayed *queueDelayed // nil until the first message waits

	chosen
	vhost *vhost

	// stream is the state that only a stream has.
	//
	// Invariant: not nil exactly if set.stream is true. The field ready is then empty.
	stream *streamState

	// groups chooses the next delivery of a queue with message groups.
	//
	// Invariant: not nil exactly if GroupTurns is not 0.
	groups *grouping.Index

	set   *settings.Queue // immutable, and shared by queues with equal settings
	plain bool            // the settings need no per-message note of expiry or size
	kind  QueueKind
	trims bool // it drops messages when it is too full

	// waiting is set while the queue is in Machine.waiting.
	//
	// Invariant: unset between entries.
	waiting bool

	// Invariant: the number of dead letters in delayed that wait for their record to be read.
	unread int32

	timer timer

	// ready has the messages that can be delivered, in one lane for each priority.
	//
	// Invariant: each lane is sorted by message number.
	ready ready.Lanes

	// notes has the expiry, body size and group of the messages that need them.
	//
	// Invariant: outside a teardown, there is one note for each ready, unsettled, delayed or purged
	// message of the queue that has flagNoted, and no other.
	notes ready.Notes

	// These fields are sums, for length limits and listings.
	//
	// Invariant: bytes is the stored size of the ready messages, and flying that of the
	// unacknowledged ones. bodies is the body size of the ready messages that were not pulled.
	bytes  uint64
	flying uint64
	bodies uint64

	// These fields are counts.
	//
	// Invariant: inTransit counts the messages in delayed that are on their way to another fragment.
	// pulled counts the ready messages that came from another fragment. reportBindings counts the
	// bindings from the event, log and firehose exchanges.
	pulled         int32
	inTransit      int32
	reportBindings int32

	// stockedAt is the queue's position in pulls.stocked, from 1.
	//
	// Invariant: in a fragment, it is 0 exactly if the queue has no ready message.
	stockedAt int32

	// consumers includes those whose connection was lost.
	//
	// Invariant: sorted by number.
	consumers series[*consumer]

	// first and last are the ends of the round-robin order, a linked list of consumers. first gets
	// the next message.
	//
	// Invariant: the list has exactly the consumers whose Turn is not 0, by falling priority and
	// then by rising Turn.
	first *consumer
	last  *consumer

	// exclusive is the exclusive consumer, or nil.
	//
	// Invariant: no other consumer has Exclusive set.
	exclusive *consumer

	// bindings has the bindings to the queue, in an order that differs between replicas.
	//
	// Invariant: a binding's field atTo is its index here.
	bindings []*binding

	// bindingsWithArguments lets an unsubscribe skip the search for an imported binding.
	//
	// Invariant: the number of the queue's bindings that have arguments.
	bindingsWithArguments int32

	// heldBack is for listings, and starts from 0 after a restart.
	//
	// Invariant: the number of dead letters in delayed that have overBudget set.
	heldBack int32

	scans *[]*subscription // see scanning; a pointer, because few queues have any

	counters QueueCounters
}

func (q *queue) timing() *timer { return &q.timer }

func (q *queue) key(dst []byte) []byte {
	return codec.Key(dst, tableQueue, uint64(q.Vhost), uint64(q.ID))
}
func (q *queue) code(c *codec.Coder) {
	if c.Encoding {
		q.First = q.ready.Lane(0).First()
		q.Firsts = q.ready.Firsts(q.Firsts)
	}
	q.queueRow.code(c)
}

func (q *queueRow) code(c *codec.Coder) {
	c.U32(&q.Vhost)
	c.U32(&q.ID)
	c.Text(&q.Name)
	c.Bool(&q.Durable)
	c.Bool(&q.AutoDelete)
	c.Bool(&q.Generated)
	c.U64(&q.Owner)
	c.U32(&q.Unacked)
	c.U32(&q.Active)
	c.U64(&q.Turns)
	c.U64(&q.First)
	c.U64s(&q.Firsts)
	c.I64(&q.Used)
	c.Bytes(&q.Arguments)
	q.naming.code(c)
	named := q.chosenRow != chosenRow{}
	fragmented := q.milestones != milestones{}
	marked := q.reportAccess != reportAccess{}
	voided := q.KeysAfter != 0
	delayed := q.Excused != 0 || q.ExcusedLag != 0 || q.slack() != queueSlack{}
	reserved := q.reserveRow != reserveRow{} || q.letterPause != letterPause{} || delayed
	grouped := q.groupsRow != groupsRow{}
	if !c.Tail(q.Paused || q.Behind || named || fragmented || marked || voided || q.Stretched || reserved || grouped) {
		return // keeps the row format of version 0.1.0
	}
	c.Bools(&q.Paused, &q.Behind, &named, &fragmented, &marked, &voided, &q.Stretched, &grouped)
	if named {
		q.chosenRow.code(c)
	}
	if fragmented {
		c.U64(&q.Created)
		c.U64(&q.Purged)
	}
	if marked {
		c.U8((*uint8)(&q.Holds))
		c.U8((*uint8)(&q.Shuns))
	}
	if voided {
		c.U64(&q.KeysAfter)
	}
	if grouped {
		q.groupsRow.code(c)
	}
	if c.Tail(reserved) {
		q.reserveRow.code(c)
	}
	if c.Tail(q.letterPause != letterPause{} || delayed) {
		q.letterPause.code(c, delayed)
	}
	if c.Tail(delayed) {
		q.queueDelays.code(c)
	}
}

func clone(b []byte) []byte { return append([]byte(nil), b...) }

func (v *vhost) queueByID(id uint32) *queue {
	if q := v.lastQueue; q != nil && q.ID == id {
		return q
	}
	q := v.queue[id]
	if q != nil {
		v.lastQueue = q
	}
	return q
}

func searchQueue(list []*queue, id uint32) (at int, ok bool) {
	return slices.BinarySearchFunc(list, id, func(q *queue, id uint32) int { return cmp.Compare(q.ID, id) })
}

// queuesFrom returns the queues with an id of at least first, in order.
func (v *vhost) queuesFrom(first uint32) iter.Seq[*queue] {
	at, _ := searchQueue(v.queues.list, first)
	rest := series[*queue]{list: v.queues.list[at:]}
	return rest.all()
}

func (v *vhost) addQueue(row queueRow, policies chosen) *queue {
	q := &queue{queueRow: row, vhost: v, chosen: policies}
	lanes := settings.OfQueue(message.TableOf(row.Arguments)).MaxPriority
	if len(row.Firsts) == ready.Ranks-1 {
		lanes = max(lanes, ready.Ranks-1) // a quorum queue that has used priorities
	}
	q.ready.Open(lanes)
	v.configure(q)
	if q.grouped() {
		q.groups = grouping.New(q.set.GroupInFlight, &q.GroupTurns)
	}
	q.timer = timer{Table: tableQueue, Vhost: q.Vhost, ID: uint64(q.ID), Owner: q}
	if q.set.Stream {
		q.openStream()
	}
	v.queues.add(q)
	v.indexQueue(q)
	return q
}

func (v *vhost) indexQueue(q *queue) {
	v.overstays.replace(0, q.slack().Overstay)
	v.queue[q.ID] = q
	v.queueByName[q.Name] = q
	v.router.Name(q.Name, q.ID)
	v.indexReportQueue(q, q.Holds != 0)
	if isReplies(q.Name) {
		v.replies++
	}
}

// counts reports whether clients see how many deliveries of a message have failed.
func (q *queue) counts() bool { return q.set.Quorum || q.set.DeliveryLimit != none }

// rejects reports whether the queue may refuse messages.
func (q *queue) rejects() bool {
	return q.set.Overflow != settings.DropHead && (q.set.MaxLength != none || q.set.MaxBytes != none)
}

// countQueue adds a queue to (n = 1) or removes it from (n = -1) the vhost's counts of queues with
// each feature.
func (v *vhost) countQueue(q *queue, n int) {
	if q.rejects() {
		v.rejecting += n
	}
	if q.set.Stream {
		v.streams += n
	}
	if q.set.DeadLetters {
		v.deadLettering += n
	}
	if len(q.Arguments) > largeArguments {
		v.argumentBytes += n * len(q.Arguments)
	}
	if q.deduplicates() {
		v.keys.users += n
	}
	if q.set.NoLocal != "" {
		v.noLocal += n
	}
	if q.set.GroupKey != "" {
		v.countGroupSource(q.set.GroupKey, n)
	}
}

// check refuses a session if the queue is exclusive to another one.
func (q *queue) check(s *session) (Code, string) {
	if q.Owner == 0 || q.Owner == s.ID {
		return CodeOK, ""
	}
	return q.locked()
}

func (q *queue) locked() (Code, string) {
	return CodeResourceLocked, "cannot obtain exclusive access to locked " + q.vhost.named("queue", q.Name) +
		". It could be originally declared on another connection or the exclusive property value does not match that of the original declaration."
}

// find returns a queue that a channel may use, or the refusal.
func (h *channel) find(name string) (*queue, Code, string) {
	v := h.session.vhost
	q := v.queueByName[name]
	if q == nil {
		return nil, CodeNotFound, "no " + v.named("queue", name)
	}
	code, text := q.check(h.session)
	return q, code, text
}

func (m *Machine) applyQueueDeclare(x *entry.QueueDeclare) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	x.Name = cleanName(x.Name)
	if !isReplies(x.Name) || !x.Generated {
		h.noteDeclared(&m.context, x.Name)
	}
	if m.has(feature.DirectReplyQueues) && isReplies(x.Name) && !x.Generated {
		m.declareReplies(h, x)
		return
	}
	v := h.session.vhost
	if !m.standIn.copying {
		v.giveType(x)
	}
	if x.Generated && h.session.parks() {
		if q := h.declaredBefore(&m.context, x); q != nil {
			x.Name = q.Name
			h.noteDeclared(&m.context, q.Name)
		}
	}
	q := v.queueByName[x.Name]
	var code Code
	var text string
	var policies chosen
	switch {
	case x.Passive:
		q, code, text = h.find(x.Name)
	case q != nil:
		m.steps += len(q.Arguments)
		code, text = q.checkDeclare(x, h.session)
	case m.standIn.copying:
		policies, _, _ = m.chooseForNew(v, queueSubject(x.Name, settings.TypeOf(message.TableOf(x.Arguments))), false)
	default:
		if code, text = v.checkNewQueue(x); code == CodeOK {
			code, text = v.checkQueues(&m.context, x.Name)
		}
		if code == CodeOK {
			of := settings.TypeOf(message.TableOf(x.Arguments))
			policies, code, text = m.chooseForNew(v, queueSubject(x.Name, of), v.passedQueue(v.Queues+1))
		}
	}
	if code != CodeOK {
		m.refuse(h, entry.KindQueueDeclare, code, text)
		return
	}
	made := q == nil
	if made {
		q = m.newQueue(h.session, x, policies)
		h.session.counters().QueuesCreated++
	}
	q.use(&m.context)
	if !x.Passive {
		h.session.counters().QueuesDeclared++
		q.claimName(&m.context, h)
	}
	m.expire(q)
	q.wait(&m.context) // the messages after the expired ones may now be deliverable
	if e := m.replyNamed(h, entry.KindQueueDeclare, x.NoWait, q.Name, q.messages(), q.consumers.len()); e != nil && made {
		e.Count = 1
	}
}

func (m *Machine) newQueue(s *session, x *entry.QueueDeclare, policies chosen) *queue {
	m.countTopology()
	v := s.vhost
	v.Queues++
	m.touch(v)
	row := queueRow{Vhost: v.Vhost, ID: v.Queues, Name: x.Name, Durable: x.Durable, AutoDelete: x.AutoDelete,
		Generated: x.Generated, Arguments: clone(x.Arguments), reportAccess: reportAccess{Shuns: s.Barred}}
	if x.Exclusive {
		row.Owner = s.ID
	}
	if m.has(feature.MessageGroups) && !v.fragmented() && AsksForMessageGroups(x) {
		row.GroupTurns = 1
	}
	v.recordChosen(&row.chosenRow, policies)
	m.steps += stepsObject
	q := v.addQueue(row, policies)
	if x.Exclusive {
		s.exclusive = append(s.exclusive, q)
	}
	m.touch(q)
	if q.stream != nil {
		q.beginStream(&m.context)
	}
	m.reportQueue(q)
	return q
}

func (v *vhost) checkNewQueue(x *entry.QueueDeclare) (Code, string) {
	if reserved(x.Name) && !x.Generated {
		return CodeAccessRefused, fmt.Sprintf("queue name '%s' contains reserved prefix 'amq.*'", x.Name)
	}
	if code, text := v.checkQueueLimit(x.Name); code != CodeOK {
		return code, text
	}
	return v.checkQueueArguments(x)
}

// checkDeclare refuses a declare that does not match the existing queue.
func (q *queue) checkDeclare(x *entry.QueueDeclare, s *session) (Code, string) {
	if q.relaxesChecks(x) {
		return compareArguments(q.vhost.named("queue", q.Name), q.Arguments, x.Arguments, relaxedArguments)
	}
	owner := uint64(0)
	if x.Exclusive {
		owner = s.ID
	}
	if q.Owner != owner {
		return q.locked()
	}
	what := q.vhost.named("queue", q.Name)
	if x.Durable != q.Durable {
		return inequivalent("durable", what, fmt.Sprint(x.Durable), fmt.Sprint(q.Durable))
	}
	if x.AutoDelete != q.AutoDelete {
		return inequivalent("auto_delete", what, fmt.Sprint(x.AutoDelete), fmt.Sprint(q.AutoDelete))
	}
	if code, text := q.compareGroups(x); code != CodeOK {
		return code, text
	}
	keys := settings.QueueArguments
	if q.stream != nil {
		keys = settings.StreamArguments
	}
	return compareArguments(what, q.Arguments, x.Arguments, keys)
}

func (m *Machine) applyQueueDelete(x *entry.QueueDelete) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	x.Name = cleanName(x.Name)
	q, code, text := h.find(x.Name)
	switch {
	case q == nil: // deleting a missing queue succeeds
		code = CodeOK
	case code != CodeOK:
	case x.IfEmpty && (q.messages() > 0 || q.scheduled().count > 0):
		code, text = CodePreconditionFailed, q.vhost.named("queue", q.Name)+" not empty"
	case x.IfUnused && q.consumers.len() > 0:
		code, text = CodePreconditionFailed, q.vhost.named("queue", q.Name)+" in use"
	}
	if code != CodeOK {
		m.refuse(h, entry.KindQueueDelete, code, text)
		return
	}
	if q == nil {
		m.replyNamed(h, entry.KindQueueDelete, x.NoWait, x.Name, 0, 0)
		return
	}
	// Reply before cancelling the consumers, as RabbitMQ does. A client that saw the cancel first
	// might conclude that another client had deleted the queue.
	m.replyNamed(h, entry.KindQueueDelete, x.NoWait, x.Name, q.messages(), 0)
	if m.observer != nil {
		m.observer.requested(IncidentDeleted, h, q, m.actor)
	}
	if !m.deleteQueueLater(q) {
		m.deleteQueue(q)
	}
}

// deleteQueue removes a queue with its bindings and ready messages, and cancels its consumers.
// Deliveries in flight stay with their channels and settle as no-ops.
func (m *Machine) deleteQueue(q *queue) {
	m.dissolveQueue(q)
	q.vhost.unlistQueues(&m.context, []*queue{q})
}

// unlistQueues takes deleted queues out of their vhost's list, in one pass if there are several.
// With feature.CheapRemoval, dissolveQueue has done that in constant time.
func (v *vhost) unlistQueues(cx *context, gone []*queue) {
	if len(gone) == 0 || cx.has(feature.CheapRemoval) {
		return
	}
	list := v.queues.list
	at, _ := searchQueue(list, slices.MinFunc(gone, func(a, b *queue) int { return cmp.Compare(a.ID, b.ID) }).ID)
	if len(gone) == 1 {
		cx.steps += (len(list) - at) / pointersMoved
		v.queues.list = slices.Delete(list, at, at+1)
		return
	}
	cx.steps += len(list) - at
	v.queues.list = list[:at+len(slices.DeleteFunc(list[at:], func(q *queue) bool { return q.gone }))]
}

// dissolveQueue deletes a queue. The caller must pass it to unlistQueues afterwards.
func (m *Machine) dissolveQueue(q *queue) {
	invariant.Check(!q.gone, "a queue is deleted twice")
	if m.observer != nil {
		m.observer.deleting(q)
		defer delete(m.observer.removals, q)
	}
	v := q.vhost
	if v.fragment == 0 {
		v.countersOf(0, entry.ProtocolAMQP091).QueuesDeleted++
	}
	m.steps += stepsObject
	consumers := slices.Collect(q.consumers.all())
	m.removeConsumers(consumers, func(yield func(int, *consumer) bool) {
		for i, c := range consumers {
			c.tellCancelled(&m.context)
			yield(i, c)
		}
	})
	m.clearQueue(q)
	if q.stream != nil {
		v.sizes.RemoveQueued(q.stream.bytes)
		m.endStream(q)
	}
	m.dropDelayed(q)
	m.steps += q.notes.Len() * stepsVisit
	q.notes.Each(func(x ready.Note) { m.fingerprint -= noteHash(q, &x) }) // the notes of deliveries in flight
	q.notes.Clear()
	for len(q.bindings) > 0 {
		m.removeBinding(v, q.bindings[len(q.bindings)-1])
	}
	m.deleteDoomed(v)
	delete(v.queue, q.ID)
	delete(v.loops, q.ID)
	m.retireCache(v, q.ID)
	v.unacked -= uint64(q.Unacked)
	delete(v.queueByName, q.Name)
	v.router.Unname(q.Name)
	v.ignoring.setQueue(q, false)
	v.setPaused(q, false)
	if q.Holds != 0 {
		m.steps += len(v.reportQueues) / pointersMoved
		v.indexReportQueue(q, false)
	}
	if isReplies(q.Name) {
		v.replies--
	}
	v.countQueue(q, -1)
	v.overstays.replace(q.slack().Overstay, 0)
	v.lastQueue = nil
	if s := m.session[q.Owner]; s != nil && len(s.exclusive) > 0 { // an ending session has already cleared its list
		at, _ := searchQueue(s.exclusive, q.ID)
		s.exclusive = slices.Delete(s.exclusive, at, at+1)
	}
	if q.Maker != 0 {
		m.unnamed(q)
	}
	q.gone = true
	invariant.Check(q.ready.Len() == 0 && q.consumers.len() == 0, "a deleted queue keeps messages or consumers")
	if m.has(feature.CheapRemoval) {
		v.queues.tidy()
	}
	m.touch(q)
	m.reportQueue(q)
}

func (m *Machine) applyQueuePurge(x *entry.QueuePurge) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	q, code, text := h.find(x.Name)
	if code == CodeOK && q.stream != nil {
		code, text = CodeNotImplemented, "queue.purge not supported by stream queues "+q.vhost.named("queue", q.Name)
	}
	if code != CodeOK {
		m.refuse(h, entry.KindQueuePurge, code, text)
		return
	}
	if m.observer != nil {
		m.observer.requested(IncidentPurged, h, q, m.actor)
	}
	n := q.ready.Len()
	m.clearQueue(q)
	if m.has(feature.PurgeDelayed) {
		n += m.purgeDelayed(q)
	}
	m.replyNamed(h, entry.KindQueuePurge, x.NoWait, x.Name, n, 0)
}

// autoDelete deletes those of the queues, all of one vhost, that are auto-delete and have no
// consumers. It is called only when a consumer ends, so a queue that never had one is kept.
func (m *Machine) autoDelete(queues ...*queue) {
	var gone []*queue
	for _, q := range queues {
		if q.AutoDelete && q.consumers.len() == 0 && !q.gone && !m.deleteQueueLater(q) {
			m.dissolveQueue(q)
			gone = append(gone, q)
		}
	}
	if len(gone) > 0 {
		gone[0].vhost.unlistQueues(&m.context, gone)
	}
}
