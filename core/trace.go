package core

import (
	"cmp"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// Of a message that is traced the machine keeps what its publish said of the trace, and how often
// each queue has given it out, and says step by step what becomes of it. So whoever tells of a step
// can name the ones before, after a failover too.
//
// The row is found by the message's number and not by a flag: references to a traced message are as
// those to any other, nothing goes another way because of it, and the row may go first.

// Step is one step in the way of a traced message: what the node has to tell that it happened on.
type Step struct {
	Kind    StepKind
	Node    uint64 // that tells of it: its client's, or the leader
	Trace   string // entry.Publish.Trace
	Vhost   string
	Queue   string // "" where there is none, or none any more
	QueueID uint32
	Number  uint64 // the message's
	Origin  uint64 // what its publish is known by, or the dead-lettering that made it
	Attempt uint32 // the newest delivery that the queue has made of it, 0 for none
	Tag     uint64 // of the delivery that was settled
	Queues  uint32 // of StepPublished and StepDeadLettered: how many have it
	Letter  uint64 // of StepDeadLettered: Origin of the new message
	Trouble Trouble
	// Multiple says that a command settled all up to a tag.
	Multiple bool
	// Generation is the cluster's: how often it was promoted.
	Generation uint64
	Stamp      int64 // of the entry, Unix ms
	Applied    int64 // Unix ns; whoever takes the effects notes it, before anybody else sees the step
}

// StepKind says what has happened.
type StepKind uint8

// The kinds of step.
const (
	StepPublished StepKind = iota
	StepDelivered
	StepAccepted
	StepRejected
	StepReturned // to its queue
	StepExpired
	StepDropped
	StepDeadLettered
	StepReplicated // a publish has come to a standby; Node is 0, for its leader
)

// Trouble is what was in the way, in the words of OpenTelemetry's error.type; "" where all went as
// somebody had asked for.
type Trouble string

// The troubles.
const (
	TroubleNoRoute       Trouble = "no-route" // of a mandatory message
	TroubleQueueFull     Trouble = "queue-full"
	TroubleDeliveryLimit Trouble = "delivery-limit"
	TroubleLate          Trouble = "consumer-timeout"
	TroubleConnection    Trouble = "connection-lost"
	TroubleNode          Trouble = "node-down"
)

// causes are those of deliveries that go back when a channel or session ends.
var causes = [...]Trouble{closed: "", late: TroubleLate, lost: TroubleConnection, crashed: TroubleNode, relocated: TroubleConnection}

// stepsMax bounds the steps that are told at once: one command may settle a hundred thousand
// deliveries.
const stepsMax = 1000

// tracing is what a message brings along that begins to be traced.
type tracing struct {
	Trace  string // entry.Publish.Trace, "" for one that is not traced
	Origin uint64 // 0 for its number
}

func (x *tracing) code(c *rowCoder) {
	c.str(&x.Trace)
	c.u64(&x.Origin)
}

// heldBack is in what messages are known by that exchanges hold back: they have no number yet.
const heldBack = 1 << 63

// nextDelay is what the next message is known by that has to wait.
func (v *vhost) nextDelay() uint64 { return heldBack | v.Delayed + 1 }

// tracingOf is what a publish brings along that says something of its trace, nil for nothing or too
// much. Those before feature level 2 cannot have any.
func (m *Machine) tracingOf(v *vhost, x *entry.Publish, held bool) *tracing {
	if m.header.Level < 2 || len(x.Trace) > entry.TraceBytesMax {
		return nil
	}
	t := &tracing{Trace: string(x.Trace)}
	if held {
		t.Origin = v.nextDelay()
	}
	return t
}

type tracedRow struct {
	Order    uint64 // in which they came: the oldest is followed no further where there are too many
	Vhost    uint32
	Number   uint64 // the message's
	Refs     uint32 // queues and deliveries that refer to it
	Origin   uint64
	Trace    string
	Attempts []attempts
}

// attemptsMax is for how many queues of a message that is counted: one may go to all that there
// are. Deliveries of the others have no number.
const attemptsMax = 64

// attempts is how often a queue has given a message out.
type attempts struct{ Queue, Count uint32 }

type traced struct {
	meta
	tracedRow
	vhost *vhost
}

func (t *traced) key(dst []byte) []byte { return keyOf(dst, tableTraced, t.Order) }

func (t *tracedRow) code(c *rowCoder) {
	c.u64(&t.Order)
	c.u32(&t.Vhost)
	c.u64(&t.Number)
	c.u32(&t.Refs)
	c.u64(&t.Origin)
	c.str(&t.Trace)
	n := uint64(len(t.Attempts))
	if c.count(&n); !c.encoding && n > 0 {
		t.Attempts = make([]attempts, n)
	}
	for i := range t.Attempts {
		c.u32(&t.Attempts[i].Queue)
		c.u32(&t.Attempts[i].Count)
	}
}

func (t *tracedRow) attempt(queue uint32) uint32 {
	for i := range t.Attempts {
		if t.Attempts[i].Queue == queue {
			return t.Attempts[i].Count
		}
	}
	return 0
}

// follows says whether there are any traced messages: all that is asked where there are none.
func (m *Machine) follows() bool { return len(m.traced.list) > 0 }

// tracedBy answers the row of a message, nil for almost all.
func (v *vhost) tracedBy(number uint64) *traced {
	if v.sieve == nil || v.sieve[number%sieveSize] == 0 {
		return nil
	}
	return v.traced[number]
}

// sieve counts a vhost's traced messages by the remainders of their numbers. It spares the others a
// look into the map, at each delivery and each settlement; its size is a prime, since samplers take
// every n-th message.
type sieve [sieveSize]uint32

const sieveSize = 1021

// follow begins to follow a message that refs queues are about to get, where x says that it is
// traced, or is made of one that is.
func (m *Machine) follow(v *vhost, number uint64, refs uint32, x *sideData) {
	of := tracing{}
	if from := v.tracedBy(x.of); from != nil {
		of.Trace = from.Trace
	} else if x.tracing != nil {
		of = *x.tracing
	}
	if of.Trace == "" || m.bounds.traced == 0 {
		return
	}
	if m.traced.len() >= m.bounds.traced {
		m.traced.oldest().vhost.noteVhostLimit(&m.work.Limits.Traces)
		m.unfollow(m.traced.oldest())
	}
	order := uint64(1)
	if m.traced.len() > 0 {
		order = m.traced.newest().Order + 1
	}
	t := &traced{
		tracedRow: tracedRow{Order: order, Vhost: v.Vhost, Number: number, Refs: refs, Origin: cmp.Or(of.Origin, number), Trace: of.Trace},
	}
	m.addTraced(v, t)
	m.touch(t)
}

func (m *Machine) addTraced(v *vhost, t *traced) {
	if v.traced == nil {
		v.traced = map[uint64]*traced{}
		v.sieve = &sieve{}
	}
	v.sieve[t.Number%sieveSize]++
	t.vhost, v.traced[t.Number] = v, t
	m.traced.add(t)
}

func (m *Machine) unfollow(t *traced) {
	delete(t.vhost.traced, t.Number)
	t.vhost.sieve[t.Number%sieveSize]--
	t.gone = true
	m.touch(t)
	m.traced.tidy()
}

// lose ends one reference to a traced message; t is nil for any other.
func (m *Machine) lose(t *traced) {
	if t == nil {
		return
	}
	if t.Refs--; t.Refs == 0 {
		m.unfollow(t)
		return
	}
	m.touch(t)
}

func (m *Machine) loadTraced(c *rowCoder) {
	t := &traced{meta: meta{stored: true}}
	t.code(c)
	if v := m.vhostOf(c, t.Vhost); v != nil {
		m.addTraced(v, t)
	}
}

// tell has a node tell of a step; nil if nobody asked for that node's.
func (m *Machine) tell(node uint64, x Step) *Step {
	if !m.fx.collects(node) {
		return nil
	}
	x.Node = node
	return m.addStep(m.fx, x)
}

// addStep adds a step to those that are told; nil if there are too many.
func (m *Machine) addStep(fx *Effects, x Step) *Step {
	if len(fx.Steps) >= stepsMax {
		if own := fx.Node == 0 || x.Node == 0 || x.Node == fx.Node; own || fx.Node == m.header.Leader { // the leader counts for fed nodes
			fx.StepsOver++
		}
		return nil
	}
	x.Stamp = m.header.Stamp
	x.Generation = m.header.Generation
	fx.Steps = append(fx.Steps, &x)
	return &x
}

// step is one of a message in a queue, which may be gone.
func (t *traced) step(kind StepKind, queue uint32) Step {
	x := Step{
		Kind:    kind,
		Trace:   t.Trace,
		Vhost:   t.vhost.Name,
		QueueID: queue,
		Number:  t.Number,
		Origin:  t.Origin,
		Attempt: t.attempt(queue),
	}
	if q := t.vhost.queue[queue]; q != nil {
		x.Queue = q.Name
	}
	return x
}

// published tells what became of a publish, which the queues in m.routes have got.
func (m *Machine) published(h *channel, x *entry.Publish, number uint64, t *tracing, cause Trouble) {
	if m.replaying {
		m.replicated(h.session.vhost, number, t)
		return
	}
	s := h.session
	step := m.tell(s.Node, Step{Kind: StepPublished, Trace: t.Trace, Vhost: s.vhost.Name, Number: number, Origin: cmp.Or(t.Origin, number),
		Queues: uint32(len(m.routes)), Trouble: cause})
	if step == nil {
		return
	}
	m.fx.List = append(m.fx.List, Effect{Kind: EffectPublished, Channel: h.Number, Session: s.ID, Epoch: s.Epoch, Node: s.Node,
		Content: Content{Number: number, Size: uint32(len(x.Record)), Record: x.Record, Extra: &Extra{Step: step}}})
}

// tries counts one more delivery of a message by a queue.
func (m *Machine) tries(q *queue, number uint64) {
	if m.follows() {
		m.countAttempt(q, number)
	}
}

func (m *Machine) countAttempt(q *queue, number uint64) {
	t := q.vhost.tracedBy(number)
	if t == nil {
		return
	}
	for i := range t.Attempts {
		if t.Attempts[i].Queue == q.ID {
			t.Attempts[i].Count++
			m.touch(t)
			return
		}
	}
	if len(t.Attempts) < attemptsMax {
		t.Attempts = append(t.Attempts, attempts{q.ID, 1})
		m.touch(t)
	}
}

// delivers has an effect tell of the delivery that it is.
func (m *Machine) delivers(e *Effect, q *queue, number uint64) {
	t := q.vhost.tracedBy(number)
	if t == nil {
		return
	}
	step := m.tell(e.Node, t.step(StepDelivered, q.ID))
	if step == nil {
		return
	}
	if e.Extra == nil {
		e.Extra = &Extra{}
	}
	e.Extra.Step = step
}

// settled tells how a delivery has ended. One that goes back without its client's doing is the
// leader's to tell where the client's node is gone.
func (m *Machine) settled(kind StepKind, h *channel, tag uint64, r *ready.Ref, queue uint32) {
	if m.follows() {
		m.tellSettled(kind, h, tag, r, queue)
	}
}

func (m *Machine) tellSettled(kind StepKind, h *channel, tag uint64, r *ready.Ref, queue uint32) {
	t := h.session.vhost.tracedBy(r.Number)
	if t == nil {
		return
	}
	x, node := t.step(kind, queue), h.session.Node
	x.Tag = tag
	x.Multiple = m.multiple
	x.Trouble = m.cause
	if node == 0 || m.cause == TroubleNode {
		node = m.header.Leader
	}
	m.tell(node, x)
}

// ends tells how a message has left a queue.
func (m *Machine) ends(kind StepKind, v *vhost, r *ready.Ref, queue uint32, cause Trouble) {
	if t := v.tracedBy(r.Number); t != nil && !v.hidden() {
		x := t.step(kind, queue)
		x.Trouble = cause
		m.tell(m.header.Leader, x)
	}
}

// dies tells that another message is made of t, a dead letter, and what that one is known by.
func (m *Machine) dies(t *traced, queue uint32, queues int, letter uint64) {
	x := t.step(StepDeadLettered, queue)
	x.Queues = uint32(queues)
	x.Letter = letter
	m.tell(m.header.Leader, x)
}

// strays tells that a message which an exchange has held back comes to no queue.
func (m *Machine) strays(x *delayed) {
	if x.Trace != "" {
		m.tell(m.header.Leader, Step{Kind: StepDropped, Trace: x.Trace, Vhost: x.vhost.Name, Origin: x.Origin})
	}
}

// replicated tells that a standby has a publish.
func (m *Machine) replicated(v *vhost, number uint64, t *tracing) {
	m.addStep(m.replayed, Step{Kind: StepReplicated, Trace: t.Trace, Vhost: v.Name, Number: number, Origin: cmp.Or(t.Origin, number)})
}
