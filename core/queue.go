package core

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

type queueRow struct {
	Vhost      uint32
	ID         uint32
	Name       string
	Durable    bool
	AutoDelete bool
	Generated  bool
	Owner      uint64   // session of an exclusive queue, 0 for others
	Unacked    uint32   // deliveries in flight that await a settlement
	Active     uint32   // number of the single active consumer, 0 for none
	Turns      uint64   // the last position assigned in the consumers' round-robin order
	First      uint64   // number of the first ready message; earlier ones in the first chunk are consumed
	Firsts     []uint64 // like First, for the priority lanes 1 and up
	Used       int64    // start of the countdown for x-expires or abandonedExpiry; 0 for none
	Arguments  []byte
	naming
	Paused bool // deliveries are suspended
	Behind bool // a command ran out of budget, so a Tick must continue the deliveries
	chosenRow
	milestones
	reportAccess
	KeysAfter uint64 // a purge has voided the deduplication keys of the messages up to this number
}

type queue struct {
	meta
	queueRow
	delayed    []*delayed // the queue's delayed messages, unordered
	configured bool
	chosen
	vhost          *vhost
	stream         *streamState // nil unless the queue is a stream
	set            *settings    // immutable, and shared by queues with equal settings
	plain          bool         // the settings need no per-message note of expiry or size
	kind           QueueKind
	trims          bool // it drops messages when it is too full
	counts         bool // clients see how many deliveries failed
	timer          timer
	ready          lanes
	notes          ready.Notes
	bytes          uint64      // stored size of the ready messages
	flying         uint64      // stored size of the unacknowledged messages
	bodies         uint64      // body bytes of the ready messages; only with x-max-length-bytes
	unread         int         // dead letters that wait for their record to be read
	pulled         int32       // ready messages that came from another fragment; bodies leaves them out
	inTransit      int32       // messages in transit to another fragment
	reportBindings int32       // bindings from the event, log and trace exchanges
	stockedAt      int32       // in pulls.stocked, from 1; 0 for none
	consumers      []*consumer // by number
	first          *consumer   // head of the service ring; it gets the next message
	last           *consumer
	exclusive      *consumer // the exclusive consumer, or nil
	bindings       []*binding
	scans          []*subscription // subscriptions that still get retained messages, by name
	waiting        bool            // on Machine.waiting
	heldBack       int32           // dead letters whose last try exceeded the work limit
	counters       QueueCounters
}

func (q *queue) timing() *timer { return &q.timer }

func (q *queue) key(dst []byte) []byte { return keyOf(dst, tableQueue, uint64(q.Vhost), uint64(q.ID)) }
func (q *queue) code(c *rowCoder) {
	if c.encoding {
		q.First = q.ready.zero.First()
		q.Firsts = q.ready.firsts(q.Firsts)
	}
	q.queueRow.code(c)
}

func (q *queueRow) code(c *rowCoder) {
	c.u32(&q.Vhost)
	c.u32(&q.ID)
	c.str(&q.Name)
	c.boolean(&q.Durable)
	c.boolean(&q.AutoDelete)
	c.boolean(&q.Generated)
	c.u64(&q.Owner)
	c.u32(&q.Unacked)
	c.u32(&q.Active)
	c.u64(&q.Turns)
	c.u64(&q.First)
	c.u64s(&q.Firsts)
	c.i64(&q.Used)
	c.bytes(&q.Arguments)
	q.naming.code(c)
	named := q.chosenRow != chosenRow{}
	fragmented := q.milestones != milestones{}
	marked := q.reportAccess != reportAccess{}
	voided := q.KeysAfter != 0
	if !c.tail(q.Paused || q.Behind || named || fragmented || marked || voided) {
		return // keeps the row format of version 0.1.0
	}
	if c.booleans(&q.Paused, &q.Behind, &named, &fragmented, &marked, &voided); named {
		q.chosenRow.code(c)
	}
	if fragmented {
		c.u64(&q.Created)
		c.u64(&q.Purged)
	}
	if marked {
		c.u8((*uint8)(&q.Holds))
		c.u8((*uint8)(&q.Shuns))
	}
	if voided {
		c.u64(&q.KeysAfter)
	}
}

// tableOf parses arguments that have already been validated.
func tableOf(arguments []byte) message.Table {
	t, _ := message.ParseTable(arguments)
	return t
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

func (v *vhost) addQueue(row queueRow, policies chosen) *queue {
	q := &queue{queueRow: row, vhost: v, chosen: policies}
	lanes := settingsOf(tableOf(row.Arguments)).maxPriority
	if len(row.Firsts) == ranks-1 {
		lanes = max(lanes, ranks-1) // a quorum queue that has used priorities
	}
	q.ready.open(lanes)
	v.configure(q)
	q.timer = timer{table: tableQueue, vhost: q.Vhost, id: uint64(q.ID), owner: q}
	if q.set.stream {
		q.openStream()
	}
	v.queues = append(v.queues, q)
	v.queue[q.ID] = q
	v.queueByName[q.Name] = q
	v.router.Name(q.Name, q.ID)
	v.indexReportQueue(q, q.Holds != 0)
	if isReplies(q.Name) {
		v.replies++
	}
	return q
}

// rejects reports whether the queue may refuse messages.
func (q *queue) rejects() bool {
	return q.set.overflow != dropHead && (q.set.maxLength != none || q.set.maxBytes != none)
}

// countQueue adds a queue to (n = 1) or removes it from (n = -1) the vhost's counts of queues with
// each feature.
func (v *vhost) countQueue(q *queue, n int) {
	if q.rejects() {
		v.rejecting += n
	}
	if q.set.deadLetters {
		v.deadLettering += n
	}
	if len(q.Arguments) > largeArguments {
		v.argumentBytes += n * len(q.Arguments)
	}
	if q.deduplicates() {
		v.keys.users += n
	}
	if q.set.noLocal != "" {
		v.noLocal += n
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
	if m.has(feature.DirectReplyQueues) && isReplies(x.Name) && !x.Generated {
		m.declareReplies(h, x)
		return
	}
	v := h.session.vhost
	if !m.standIn.copying {
		v.giveType(x)
	}
	if x.Generated && h.session.named() {
		if q := m.declaredBefore(h, x); q != nil {
			x.Name = q.Name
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
		policies, _, _ = m.chooseForNew(v, queueSubject(x.Name, typeOf(tableOf(x.Arguments))), false)
	default:
		if code, text = v.checkNewQueue(x); code == CodeOK {
			code, text = m.checkQueues(v, x.Name)
		}
		if code == CodeOK {
			policies, code, text = m.chooseForNew(v, queueSubject(x.Name, typeOf(tableOf(x.Arguments))), v.passedQueue(v.Queues+1))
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
	m.use(q)
	if !x.Passive {
		h.session.counters().QueuesDeclared++
		m.claimName(h, q)
	}
	m.expire(q)
	m.wait(q) // the messages after the expired ones may now be deliverable
	if e := m.replyNamed(h, entry.KindQueueDeclare, x.NoWait, q.Name, q.messages(), len(q.consumers)); e != nil && made {
		e.Count = 1
	}
}

func (m *Machine) newQueue(s *session, x *entry.QueueDeclare, policies chosen) *queue {
	v := s.vhost
	v.Queues++
	m.touch(v)
	row := queueRow{Vhost: v.Vhost, ID: v.Queues, Name: x.Name, Durable: x.Durable, AutoDelete: x.AutoDelete,
		Generated: x.Generated, Arguments: clone(x.Arguments), reportAccess: reportAccess{Shuns: s.Barred}}
	if x.Exclusive {
		row.Owner = s.ID
	}
	v.recordChosen(&row.chosenRow, policies)
	m.steps += stepsObject
	q := v.addQueue(row, policies)
	if x.Exclusive {
		s.exclusive = append(s.exclusive, q)
	}
	m.touch(q)
	if q.stream != nil {
		m.beginStream(q)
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
	if code, text := v.checkQueueArguments(x.Name, x.Arguments); code != CodeOK {
		return code, text
	}
	return v.checkNewStream(x)
}

// checkDeclare refuses a declare that does not match the existing queue.
func (q *queue) checkDeclare(x *entry.QueueDeclare, s *session) (Code, string) {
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
	keys := queueArguments
	if q.stream != nil {
		keys = streamArguments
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
	case x.IfEmpty && q.messages() > 0:
		code, text = CodePreconditionFailed, q.vhost.named("queue", q.Name)+" not empty"
	case x.IfUnused && len(q.consumers) > 0:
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
	m.unlistQueues(q.vhost, []*queue{q})
}

// unlistQueues takes deleted queues out of their vhost's list, in one pass if there are several.
func (m *Machine) unlistQueues(v *vhost, gone []*queue) {
	if len(gone) == 0 {
		return
	}
	at, _ := searchQueue(v.queues, slices.MinFunc(gone, func(a, b *queue) int { return cmp.Compare(a.ID, b.ID) }).ID)
	if len(gone) == 1 {
		m.steps += (len(v.queues) - at) / pointersMoved
		v.queues = slices.Delete(v.queues, at, at+1)
		return
	}
	m.steps += len(v.queues) - at
	v.queues = v.queues[:at+len(slices.DeleteFunc(v.queues[at:], func(q *queue) bool { return q.gone }))]
}

// dissolveQueue deletes a queue, but leaves it in its vhost's list for the caller to remove with
// unlistQueues.
func (m *Machine) dissolveQueue(q *queue) {
	if m.observer != nil {
		m.observer.deleting(q)
		defer delete(m.observer.removals, q)
	}
	v := q.vhost
	if v.fragment == 0 {
		v.countersOf(0, entry.ProtocolAMQP091).QueuesDeleted++
	}
	m.steps += stepsObject
	consumers := slices.Clone(q.consumers)
	m.removeConsumers(consumers, func(yield func(int, *consumer) bool) {
		for i, c := range consumers {
			m.tellCancelled(c)
			yield(i, c)
		}
	})
	m.clearQueue(q)
	if q.stream != nil {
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
	m.retireCache(v, q.ID)
	v.unacked -= uint64(q.Unacked)
	delete(v.queueByName, q.Name)
	v.router.Unname(q.Name)
	if q.Holds != 0 {
		m.steps += len(v.reportQueues) / pointersMoved
		v.indexReportQueue(q, false)
	}
	if isReplies(q.Name) {
		v.replies--
	}
	v.countQueue(q, -1)
	v.lastQueue = nil
	if s := m.session[q.Owner]; s != nil && len(s.exclusive) > 0 { // an ending session has already cleared its list
		at, _ := searchQueue(s.exclusive, q.ID)
		s.exclusive = slices.Delete(s.exclusive, at, at+1)
	}
	if q.Maker != 0 {
		m.unnamed(q)
	}
	q.gone = true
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
	n := q.ready.len()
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
		if q.AutoDelete && len(q.consumers) == 0 && !q.gone && !m.deleteQueueLater(q) {
			m.dissolveQueue(q)
			gone = append(gone, q)
		}
	}
	if len(gone) > 0 {
		m.unlistQueues(gone[0].vhost, gone)
	}
}
