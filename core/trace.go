package core

import (
	"cmp"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// For a traced message, the state machine stores its trace context and its delivery attempts per
// queue, and reports each event in its life as a Step. A node can therefore link a span to the
// earlier ones, even after a failover.
//
// The row is found by the message's number, not by a flag in its references. Tracing therefore
// changes no behaviour, and the row can be dropped before the message.

// causes maps the way a channel or session ends to the traced cause of its requeues.
var causes = [...]Fault{
	closed: "", late: FaultLate, lost: FaultConnection, crashed: FaultNode, relocated: FaultConnection, drained: FaultConnection,
	hindered: FaultLate, revoked: FaultConnection,
}

// stepsMax limits the trace steps in one Effects, because one command may settle a hundred thousand
// deliveries.
const stepsMax = 1000

// tracing is the trace context with which a message enters its queues.
type tracing struct {
	Trace  string // entry.Publish.Trace, "" for one that is not traced
	Origin uint64 // as in Step; 0 means the message's own number
}

func (x *tracing) code(c *codec.Coder) {
	c.Text(&x.Trace)
	c.U64(&x.Origin)
}

// heldBack is set in Step.Origin for a message that waits at a delayed exchange. Such a message has
// no message number yet, so the other bits are the id of its delay.
const heldBack = 1 << 63

// nextDelay returns the number that will identify the next delayed message in traces.
func (v *vhost) nextDelay() uint64 { return heldBack | v.Delayed + 1 }

// tracingOf returns a publish's trace context, or nil if it is too long or the group lacks
// feature.Tracing.
func (v *vhost) tracingOf(x *entry.Publish, held bool) *tracing {
	if !v.has(feature.Tracing) || len(x.Trace) > entry.TraceBytesMax {
		return nil
	}
	t := &tracing{Trace: string(x.Trace)}
	if held {
		t.Origin = v.nextDelay()
	}
	return t
}

type tracedRow struct {
	Order    uint64 // order of arrival; the oldest trace is dropped when there are too many
	Vhost    uint32
	Number   uint64 // the message's number
	Refs     uint32 // queues and deliveries that refer to it
	Origin   uint64
	Trace    string
	Attempts []attempts
}

// attemptsMax limits the queues for which a traced message's delivery attempts are counted, because
// it may enter every queue. Deliveries from further queues are not numbered.
const attemptsMax = 64

// attempts counts a queue's deliveries of a traced message.
type attempts struct{ Queue, Count uint32 }

type traced struct {
	meta
	tracedRow
	vhost *vhost
}

func (t *traced) key(dst []byte) []byte { return codec.Key(dst, tableTraced, t.Order) }

func (t *tracedRow) code(c *codec.Coder) {
	c.U64(&t.Order)
	c.U32(&t.Vhost)
	c.U64(&t.Number)
	c.U32(&t.Refs)
	c.U64(&t.Origin)
	c.Text(&t.Trace)
	for i := range codec.Len(c, &t.Attempts) {
		c.U32(&t.Attempts[i].Queue)
		c.U32(&t.Attempts[i].Count)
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

// follows reports whether any message is traced. Without tracing, this check is the only cost.
func (m *Machine) follows() bool { return len(m.traced.list) > 0 }

// tracedBy returns a message's trace row, or nil if it is not traced.
func (v *vhost) tracedBy(number uint64) *traced {
	if v.sieve == nil || v.sieve[number%sieveSize] == 0 {
		return nil
	}
	return v.traced[number]
}

// sieve counts a vhost's traced messages by their number modulo sieveSize. It saves untraced
// messages a map lookup at each delivery and settlement. Its size is prime because samplers take
// every nth message.
type sieve [sieveSize]uint32

const sieveSize = 1021

// follow starts tracing a message that is about to enter refs queues, if x has a trace context or
// names a traced original.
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
	t.vhost = v
	v.traced[t.Number] = t
	m.traced.add(t)
}

func (m *Machine) unfollow(t *traced) {
	delete(t.vhost.traced, t.Number)
	t.vhost.sieve[t.Number%sieveSize]--
	t.gone = true
	m.touch(t)
	m.traced.tidy()
}

// lose ends one reference to a traced message. t is nil for an untraced one.
func (m *Machine) lose(t *traced) {
	if t == nil {
		return
	}
	t.Refs--
	if t.Refs == 0 {
		m.unfollow(t)
		return
	}
	m.touch(t)
}

func (m *Machine) loadTraced(c *codec.Coder) {
	t := &traced{meta: meta{stored: true}}
	t.code(c)
	if v := m.vhostOf(c, t.Vhost); v != nil {
		m.addTraced(v, t)
	}
}

// tell adds a trace step for a node to report. It returns nil if that node's effects are not
// collected, or there are too many steps.
func (cx *context) tell(node uint64, x Step) *Step {
	if !cx.fx.collects(node) {
		return nil
	}
	x.Node = node
	return cx.addStep(cx.fx, x)
}

// addStep appends a trace step to fx, or returns nil if there are too many.
func (g *groupWide) addStep(fx *Effects, x Step) *Step {
	if len(fx.Steps) >= stepsMax {
		// For nodes without a replica, the leader counts the dropped steps.
		if own := fx.Node == 0 || x.Node == 0 || x.Node == fx.Node; own || fx.Node == g.header.Leader {
			fx.StepsOver++
		}
		return nil
	}
	x.Stamp = g.header.Stamp
	x.Generation = g.header.Generation
	fx.Steps = append(fx.Steps, &x)
	return &x
}

// step returns a trace step for the message in a queue, which may have been deleted.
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

// published reports the outcome of a traced publish.
func (m *Machine) published(h *channel, p *publication, number uint64, cause Fault) {
	m.tellPublished(h, p.traced, p.cmd.Record, Step{Number: number, Queues: uint32(len(p.routes)), Fault: cause})
}

// tellPublished completes and reports the step of a publish. Its span shows the record's names.
func (m *Machine) tellPublished(h *channel, t *tracing, record []byte, x Step) {
	s := h.session
	if m.replaying {
		m.replicated(s.vhost, x.Number, t)
		return
	}
	x.Kind = StepPublished
	x.Trace = t.Trace
	x.Vhost = s.vhost.Name
	x.Origin = cmp.Or(t.Origin, x.Number)
	step := m.tell(s.Node, x)
	if step == nil {
		return
	}
	list := s.effectsOf(&m.context)
	*list = append(*list, Effect{Kind: EffectPublished, Channel: h.Number, Session: s.ID, Epoch: s.Epoch, Node: s.Node,
		Content: Content{Number: x.Number, Size: uint32(len(record)), Record: record, Extra: &Extra{Step: step}}})
}

// tries counts one more delivery of a message by a queue.
func (m *Machine) tries(q *queue, number uint64) {
	if m.follows() {
		q.countAttempt(&m.context, number)
	}
}

func (q *queue) countAttempt(cx *context, number uint64) {
	t := q.vhost.tracedBy(number)
	if t == nil {
		return
	}
	for i := range t.Attempts {
		if t.Attempts[i].Queue == q.ID {
			t.Attempts[i].Count++
			cx.touch(t)
			return
		}
	}
	if len(t.Attempts) < attemptsMax {
		t.Attempts = append(t.Attempts, attempts{q.ID, 1})
		cx.touch(t)
	}
}

// delivers attaches a trace step to the delivery effect of a traced message.
func (q *queue) delivers(cx *context, e *Effect, number uint64) {
	t := q.vhost.tracedBy(number)
	if t == nil {
		return
	}
	step := cx.tell(e.Node, t.step(StepDelivered, q.ID))
	if step == nil {
		return
	}
	if e.Extra == nil {
		e.Extra = &Extra{}
	}
	e.Extra.Step = step
}

// settled reports how a traced delivery ended. The leader reports it if the broker requeued the
// delivery and the client's node is gone.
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
	x.Fault = m.cause
	if node == 0 || m.cause == FaultNode {
		node = m.header.Leader
	}
	m.tell(node, x)
}

// ends reports that a traced message has expired or was dropped from a queue.
func (v *vhost) ends(cx *context, kind StepKind, r *ready.Ref, queue uint32, cause Fault) {
	if t := v.tracedBy(r.Number); t != nil && !v.hidden() {
		x := t.step(kind, queue)
		x.Fault = cause
		cx.tell(cx.header.Leader, x)
	}
}

// dies reports that a traced message was dead-lettered. letter identifies the resulting dead letter
// in the trace.
func (t *traced) dies(cx *context, queue uint32, queues int, letter uint64) {
	x := t.step(StepDeadLettered, queue)
	x.Queues = uint32(queues)
	x.Letter = letter
	cx.tell(cx.header.Leader, x)
}

// strays reports that a traced message was unroutable after its delay.
func (x *delayed) strays(cx *context) {
	if x.Trace != "" {
		cx.tell(cx.header.Leader, Step{Kind: StepDropped, Trace: x.Trace, Vhost: x.vhost.Name, Origin: x.Origin})
	}
}

// replicated reports that a standby has applied a traced publish.
func (m *Machine) replicated(v *vhost, number uint64, t *tracing) {
	m.addStep(m.replayed, Step{Kind: StepReplicated, Trace: t.Trace, Vhost: v.Name, Number: number, Origin: cmp.Or(t.Origin, number)})
}

// pendingTrace is the trace context of a publish that waits for its commit.
type pendingTrace struct {
	Trace string // entry.Publish.Trace
	Head  []byte // a record with only the fields that a span shows
}

func (x *pendingTrace) code(c *codec.Coder) {
	c.Text(&x.Trace)
	c.Bytes(&x.Head)
}

// pendingTraceOf returns nil unless a publish in a transaction is traced.
func (m *Machine) pendingTraceOf(p *publication) *pendingTrace {
	if n := len(p.cmd.Trace); n == 0 || n > entry.TraceBytesMax || !m.has(feature.TracedTransactions) {
		return nil
	}
	all, _ := message.ParseProperties(p.record.Properties) // without valid ones, the span has no message id
	shown := message.Properties{Set: all.Set & message.PropMessageID, MessageID: all.MessageID}
	head := message.Record{
		Exchange: p.record.Exchange, RoutingKey: p.record.RoutingKey, Properties: message.AppendProperties(nil, &shown),
		BodySize: p.record.BodySize,
	}
	return &pendingTrace{Trace: string(p.cmd.Trace), Head: message.AppendRecord(nil, &head)}
}

// atCommit returns the context with which a committed message enters its queues, or nil if x is nil.
func (x *pendingTrace) atCommit(v *vhost, held bool) *tracing {
	if x == nil {
		return nil
	}
	t := &tracing{Trace: x.Trace}
	if held {
		t.Origin = v.nextDelay()
	}
	return t
}

// committed reports the outcome of a transaction's publish, unless t is nil.
func (m *Machine) committed(h *channel, p *pending, t *tracing, number uint64, queues int, cause Fault) {
	if t != nil {
		m.tellPublished(h, t, p.Trace.Head, Step{Number: number, Queues: uint32(queues), Fault: cause})
	}
}
