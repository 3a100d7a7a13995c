package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/groupkey"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// publication is a publish on its way through the stages of applyPublish. The value is reused, so a
// field is valid only after the stage that sets it, and no row may keep its slices, except parts.
type publication struct {
	// The caller of applyPublish sets these.
	cmd entry.Publish
	loc message.Loc // the location of cmd.Record in the log

	// applyPublish sets marked. If it is true, the stage deduplicate runs, and sets token.
	marked bool // the publish is from a named session, and asks for deduplication
	token  token

	// The stage routePublish sets these.
	record       message.Record // cmd.Record, parsed
	topic        string         // of an MQTT message that its routing key alone cannot route; otherwise empty
	messageMeta                 // key is nil unless the vhost deduplicates by a header
	destinations                // later stages only remove some
	wait         int64          // the delay in milliseconds; valid only if held is not empty
	parts        []message.Part // the earlier pieces of a large body; the publish owns their log references

	ownKeys groupkey.Message // see findKeys

	// The stage routePublish sets divisible if the publish goes through an exchange.
	divisible bool // a task may enqueue the message in slices

	// The stage admitPublish sets these.
	traced  *tracing // nil unless the message is traced
	partial bool     // a full queue misses the message, and its publisher must get no confirm

	// The router calls these only if it needs the headers. They are bound once, which saves an
	// allocation for each message.
	headers, fields func() message.Table
}

// destinations is the result of routing a message.
type destinations struct {
	routes []uint32 // the ids of its queues
	held   []string // the exchanges that delay it, usually none
}

func newPublication() *publication {
	p := &publication{}
	p.headers = p.parseHeaders
	p.fields = p.parseFields
	return p
}

// applyPublish enqueues a message in all its queues, atomically. A stage that returns false has
// answered the publisher, and the later stages do not run.
func (m *Machine) applyPublish(p *publication) (accepted bool) {
	h := m.channelOf(&p.cmd.Ref)
	if m.observer != nil {
		m.observePublish(h, &p.cmd, p.loc)
	}
	if h == nil {
		return false
	}
	p.marked = p.cmd.Marked() && h.session.named()
	if p.marked && !m.deduplicate(h, p) {
		return false
	}
	if !m.routePublish(h, p) {
		return false
	}
	if h.Tx {
		m.gather(h, p) // the commit does the remaining stages
		return true
	}
	if !m.admitPublish(h, p) {
		return false
	}
	number, cause := m.enqueuePublish(h, p)
	m.confirmPublish(h, p, number, cause)
	return true
}

// admitPublish is the third stage. It removes the queues that already hold a duplicate, and rejects
// the message if one of the others is full. If no nack would tell the publisher, only the full queues miss it.
func (m *Machine) admitPublish(h *channel, p *publication) (admitted bool) {
	v := h.session.vhost
	if len(p.held) > 0 && !m.has(feature.DelaysAnywhereOnRoute) {
		p.routes = p.routes[:0]
	}
	if h.session.repeats() {
		p.routes = h.session.spareNewer(&m.context, p.routes, p.body)
	}
	if p.key != nil {
		p.routes = m.skipDuplicates(v, p.key, p.routes)
	}
	var full *queue
	if v.rejecting > 0 {
		full = v.firstRefusing(p.routes, p.body)
	}
	var missed []uint32
	p.partial = false
	if full != nil && (!h.Confirm || p.cmd.Presettled || p.nackless(h)) {
		rejects := func(q *queue) bool { return q.refuses(p.body) }
		if missed = v.splitOffFull(&m.context, &p.destinations, rejects); missed != nil {
			full = nil
			p.partial = p.nackless(h)
		}
	}
	if p.marked && m.halts(h, p, full) {
		countRefusal(h, p)
		m.live.RemoveParts(p.parts)
		return false
	}
	if p.key != nil && full == nil {
		m.concludeKey(v, p.key, len(p.routes)+len(p.held))
	}
	p.traced = nil
	if len(p.cmd.Trace) > 0 {
		p.traced = v.tracingOf(&p.cmd, len(p.held) > 0)
	}
	if missed != nil {
		h.session.noteFullQueue(&m.context)
		m.turnAwayCopy(v, missed, p.loc, uint32(len(p.cmd.Record)), &p.messageMeta, p.sideData(&m.context, v))
	}
	if full != nil {
		m.rejectPublish(h, p, full)
	}
	return full == nil
}

// rejectPublish nacks a message because the queue full has no room for it.
func (m *Machine) rejectPublish(h *channel, p *publication, full *queue) {
	v := h.session.vhost
	with := p.sideData(&m.context, v)
	r := v.numberPublish(&m.context, p)
	countRefusal(h, p)
	m.turnAway(v, p.routes, r, &p.messageMeta, with)
	h.session.noteFullQueue(&m.context)
	h.confirm(&m.context, EffectNacked, full.Name)
	p.routes = p.routes[:0]
	if p.traced != nil {
		m.published(h, p, r.Number, FaultQueueFull)
	}
}

// enqueuePublish is the fourth stage. It stores the message at its delayed exchanges and in its
// queues, or else drops or returns it. number is 0 if the message is only delayed, and cause is set
// if it was returned.
func (m *Machine) enqueuePublish(h *channel, p *publication) (number uint64, cause Fault) {
	s, v := h.session, h.session.vhost
	for _, exchange := range p.held {
		m.delay(s, exchange, p)
	}
	if len(p.held) > 0 && len(p.routes) == 0 {
		m.live.RemoveParts(p.parts)
		m.rememberPublish(s, p)
		return 0, ""
	}
	var with *sideData
	if len(p.parts) > 0 || p.traced != nil || v.deadLettering > 0 { // most messages skip this call
		with = new(p.sideData(&m.context, v))
	}
	r := v.numberPublish(&m.context, p)
	switch {
	case len(p.routes) > 1 && v.needsFanOut(&m.context, p):
		m.fanOutLater(v, p, r, with)
	case len(p.routes) > 0:
		m.enqueueAll(v, p.routes, r, &p.messageMeta, with)
		if r.Number%slowDownEvery == 0 {
			s.slowDown(&m.context)
		}
	case p.key.absorbed():
		m.live.RemoveParts(p.parts)
	default:
		return r.Number, m.unroutable(h, p, &r)
	}
	m.rememberPublish(s, p)
	return r.Number, ""
}

// sideData returns the input for the optional rows of a published message.
func (p *publication) sideData(cx *context, v *vhost) sideData {
	with := sideData{parts: p.parts, tracing: p.traced}
	if p.needsAnnotations(cx, v) {
		with.annotations = p.newAnnotations(cx, v, false)
	}
	return with
}

// numberPublish gives a published message the next number of its vhost.
func (v *vhost) numberPublish(cx *context, p *publication) ready.Ref {
	v.freshen(cx)
	v.Messages++
	cx.touchInline(v, &v.meta)
	return ready.Ref{Number: v.Messages, Loc: uint64(p.loc), Size: uint32(len(p.cmd.Record))}
}

// confirmPublish is the last stage. It confirms the publish, and reports it if it is traced.
func (m *Machine) confirmPublish(h *channel, p *publication, number uint64, cause Fault) {
	if p.partial {
		h.confirm(&m.context, EffectNacked, NackPartial)
	} else if e := h.confirm(&m.context, EffectConfirmed, ""); e != nil {
		e.Messages = h.session.vhost.backlogAhead(p)
	}
	if p.traced != nil {
		m.published(h, p, number, cause)
	}
}

// backlogUnit is the number of body bytes that count as one message in the queue length that is
// reported with a confirm.
const backlogUnit = 4 << 10

// backlogAhead returns the number of messages ahead of a published one in its first queue, or 0 if
// that queue has no consumers, is paused, or has only groups that are held. The published message is
// left out, or every large message would count as a backlog.
func (v *vhost) backlogAhead(p *publication) uint32 {
	if len(p.routes) == 0 {
		return 0
	}
	q := v.queueByID(p.routes[0])
	if n := uint64(q.ready.Len()); n > 1 && q.consumers.len() > 0 && !q.Paused && (!q.grouped() || q.groups.HasFree()) {
		return uint32(max(n-1, (q.bytes-min(p.record.BodySize, q.bytes))/backlogUnit))
	}
	return 0
}

// enqueueAll adds a new message to every queue in routes. with may be nil.
func (m *Machine) enqueueAll(v *vhost, routes []uint32, r ready.Ref, x *messageMeta, with *sideData) {
	if with != nil && !with.nothing() {
		m.putSideData(v, &r, len(routes), *with)
	}
	for _, id := range routes {
		m.live.Add(r.Loc, r.Size)
		m.enter(v.queueByID(id), r, x)
	}
}

// unroutable drops a message without a queue, or returns it to its publisher if it is mandatory.
func (m *Machine) unroutable(h *channel, p *publication, r *ready.Ref) (cause Fault) {
	returned := p.returnable(&m.context)
	if m.observer != nil {
		m.observer.unroutable(h.session.vhost, string(p.record.Exchange), returned)
	}
	h.session.vhost.countUnroutable(p, returned)
	h.session.noteUnroutable(&m.context, p)
	if !returned {
		h.session.counters().Dropped++
	} else {
		cause = FaultNoRoute
		h.giveReturn(&m.context, Content{Number: r.Number, Loc: message.Loc(r.Loc), Size: r.Size, Record: p.cmd.Record}, p.parts)
	}
	m.live.RemoveParts(p.parts)
	return cause
}

// hasNoDestination reports whether a routed message is unroutable: it enters no queue, no exchange
// delays it, and it does not count as a duplicate.
func (p *publication) hasNoDestination() bool {
	return len(p.routes) == 0 && len(p.held) == 0 && !p.key.absorbed()
}

// returnable reports whether a message goes back to its publisher if it reaches no queue. A direct
// reply never does.
func (p *publication) returnable(cx *context) bool {
	return p.cmd.Mandatory && !cx.toReplies(&p.record)
}

// giveReturn returns a mandatory message to its publisher.
func (h *channel) giveReturn(cx *context, c Content, parts []message.Part) {
	h.session.counters().Returned++
	if h.session.repeats() { // the application has had no return, or cannot take one any more
		h.session.diverge(cx, "a mandatory message is unroutable")
		return
	}
	if e := h.session.emit(cx, EffectReturned, h.Number); e != nil {
		e.Command = entry.KindPublish
		e.Code = CodeNoRoute
		e.Text = "NO_ROUTE"
		e.Content = c
		e.Parts = parts
	}
}
