package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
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
	Active     uint32   // consumer that alone is served, of a queue with a single active one; 0 for none
	Turns      uint64   // the last turn given to a consumer
	First      uint64   // number of the first ready message; tells what of the first chunk is consumed
	Firsts     []uint64 // of the lanes of priorities 1 and up
	Used       int64    // stamp of the last use, of a queue that expires; of another one, since when it may be abandoned, 0 for not
	Arguments  []byte
	naming
	Paused bool // it hands out nothing
	Behind bool // it has deliveries to make that a command's budget did not suffice for
	chosenRow
	milestones
	listening
}

type queue struct {
	meta
	queueRow
	delayed    []*delayed // that return to it; in no order
	configured bool
	chosen
	vhost     *vhost
	stream    *streamState // nil of a queue that is none
	set       *settings    // never changed: queues that are alike have the same
	plain     bool         // messages need no note
	trims     bool         // it drops messages when it is too full
	counts    bool         // clients see how many deliveries failed
	timer     timer
	ready     lanes
	notes     ready.Notes
	bytes     uint64      // of the ready messages, as sizeOf has them
	flying    uint64      // of those in flight that Unacked counts
	bodies    uint64      // of their bodies, where the queue has a limit of bytes
	unread    int         // dead letters that wait for a reader
	pulled    int32       // ready messages that came from another fragment; bodies leaves them out
	inTransit int32       // of delayed, those that another fragment pulls
	listens   int32       // of bindings, those from exchanges of reports
	stockedAt int32       // in pulls.stocked, from 1; 0 for none
	consumers []*consumer // by number
	first     *consumer   // the service ring: who gets the next message
	last      *consumer
	exclusive *consumer // the one that asked to be alone
	bindings  []*binding
	waiting   bool  // on Machine.waiting
	heldBack  int32 // of delayed, those with overBudget
	counters  QueueCounters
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
	marked := q.listening != listening{}
	if !c.tail(q.Paused || q.Behind || named || fragmented || marked) {
		return // as versions of feature level 1 have it
	}
	if c.booleans(&q.Paused, &q.Behind, &named, &fragmented, &marked); named {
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
}

// tableOf reads arguments that were checked when they came in.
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
	return slices.BinarySearchFunc(list, id, func(q *queue, id uint32) int { return compare(q.ID, id) })
}

func (v *vhost) addQueue(row queueRow, policies chosen) *queue {
	q := &queue{queueRow: row, vhost: v, chosen: policies}
	lanes := settingsOf(tableOf(row.Arguments)).maxPriority
	if len(row.Firsts) == ranks-1 {
		lanes = max(lanes, ranks-1) // of a quorum queue that has needed them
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
	v.countListener(q, q.Holds != 0)
	if isReplies(q.Name) {
		v.replies++
	}
	return q
}

// rejects says whether the queue may refuse messages.
func (q *queue) rejects() bool {
	return q.set.overflow != dropHead && (q.set.maxLength != none || q.set.maxBytes != none)
}

// countQueue counts a queue in or out among those of its kind.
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
	if q.set.noLocal != "" {
		v.noLocal += n
	}
}

// check answers the refusal for a session that may not use the queue, which belongs to another.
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

// find answers a queue that a channel may use, or the refusal.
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
	if m.header.Level >= 2 && isReplies(x.Name) && !x.Generated {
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
	m.wait(q) // for what was behind the expired ones
	if e := m.replyNamed(h, entry.KindQueueDeclare, x.NoWait, q.Name, q.messages(), len(q.consumers)); e != nil && made {
		e.Count = 1
	}
}

func (m *Machine) newQueue(s *session, x *entry.QueueDeclare, policies chosen) *queue {
	v := s.vhost
	v.Queues++
	m.touch(v)
	row := queueRow{Vhost: v.Vhost, ID: v.Queues, Name: x.Name, Durable: x.Durable, AutoDelete: x.AutoDelete,
		Generated: x.Generated, Arguments: clone(x.Arguments), listening: listening{Shuns: s.Barred}}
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

// checkDeclare judges a declare of a queue that exists.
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
	case q == nil: // deleting what is not there is fine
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
	// The reply first, as RabbitMQ has it: a client that awaits it may take a cancel before it for
	// somebody else's doing.
	m.replyNamed(h, entry.KindQueueDelete, x.NoWait, x.Name, q.messages(), 0)
	if !m.deleteQueueLater(q) {
		m.deleteQueue(q)
	}
}

// deleteQueue removes a queue with its bindings and ready messages. Deliveries in flight stay with
// their channels and settle as no-ops; consumers are told.
func (m *Machine) deleteQueue(q *queue) {
	m.dissolveQueue(q)
	m.unlistQueues(q.vhost, []*queue{q})
}

// unlistQueues takes dissolved queues out of their vhost's list, in one pass if there are several.
func (m *Machine) unlistQueues(v *vhost, gone []*queue) {
	if len(gone) == 0 {
		return
	}
	at, _ := searchQueue(v.queues, slices.MinFunc(gone, func(a, b *queue) int { return compare(a.ID, b.ID) }).ID)
	if len(gone) == 1 {
		m.steps += (len(v.queues) - at) / pointersMoved
		v.queues = slices.Delete(v.queues, at, at+1)
		return
	}
	m.steps += len(v.queues) - at
	v.queues = v.queues[:at+len(slices.DeleteFunc(v.queues[at:], func(q *queue) bool { return q.gone }))]
}

// dissolveQueue is deleteQueue but for unlistQueues.
func (m *Machine) dissolveQueue(q *queue) {
	v := q.vhost
	if v.fragment == 0 {
		v.countersOf(0).QueuesDeleted++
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
	q.notes.Each(func(x ready.Note) { m.fingerprint -= noteHash(q, &x) }) // of deliveries in flight
	q.notes.Clear()
	for len(q.bindings) > 0 {
		m.removeBinding(v, q.bindings[len(q.bindings)-1])
	}
	m.deleteDoomed(v)
	delete(v.queue, q.ID)
	v.unacked -= uint64(q.Unacked)
	delete(v.queueByName, q.Name)
	v.router.Unname(q.Name)
	if q.Holds != 0 {
		m.steps += len(v.listeners) / pointersMoved
		v.countListener(q, false)
	}
	if isReplies(q.Name) {
		v.replies--
	}
	v.countQueue(q, -1)
	v.lastQueue = nil
	if s := m.session[q.Owner]; s != nil && len(s.exclusive) > 0 { // it has none once it is ending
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
	n := q.ready.len()
	m.clearQueue(q)
	if m.header.Level >= 2 {
		n += m.purgeDelayed(q)
	}
	m.replyNamed(h, entry.KindQueuePurge, x.NoWait, x.Name, n, 0)
}

// autoDelete deletes those of some queues of one vhost that are auto-delete and have lost their
// last consumer. It is called when one has gone: a queue that never had any stays.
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
