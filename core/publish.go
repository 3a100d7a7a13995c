package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// partBytesMax limits the fragments of a large message that a channel holds until its publish.
const partBytesMax = 128 << 20

// applyPublish routes a message and enqueues it in all its queues, atomically. loc is the location
// of its record in the log.
func (m *Machine) applyPublish(x *entry.Publish, loc message.Loc) (accepted bool) {
	h := m.channelOf(&x.Ref)
	if m.observer != nil {
		m.observePublish(h, x, loc)
	}
	if h == nil || !m.admit(h, x) {
		return false
	}
	var parts []message.Part
	if x.Fragmented {
		parts = m.takeParts(h)
	}
	v := h.session.vhost
	if v.taps > 0 {
		m.tapPublish(h, x, Content{Loc: loc, Parts: parts})
	}
	meta := m.messageMetaOf()
	var held []string
	var wait int64
	if len(x.Queue) == 0 { // a publish straight to a queue is neither routed nor delayed
		held, wait = m.heldBack(v)
	}
	if h.Tx {
		if len(m.routes) == 0 && len(held) == 0 && !meta.key.absorbed() {
			m.countUnroutable(v, x.Mandatory)
		}
		m.gather(h, x, loc, &meta, held, wait, parts)
		return true
	}
	if len(held) > 0 && !m.has(feature.DelaysAnywhereOnRoute) {
		m.routes = m.routes[:0]
	}
	if meta.key != nil {
		m.routes = m.skipDuplicates(v, meta.key, m.routes)
	}
	full := m.refuses(v, meta.body)
	if m.marked && m.halts(h, x, full, meta.body, len(held) > 0 || meta.key.absorbed()) {
		m.countRefusal(h, x)
		m.live.removeParts(parts)
		return false
	}
	if meta.key != nil && full == nil {
		m.concludeKey(v, meta.key, len(m.routes)+len(held))
	}
	var traced *tracing
	if len(x.Trace) > 0 {
		traced = m.tracingOf(v, x, len(held) > 0)
	}
	if len(held) > 0 && full == nil {
		for _, exchange := range held {
			m.delay(h.session, exchange, x, loc, &meta, wait, parts, traced)
		}
		if len(m.routes) == 0 {
			m.live.removeParts(parts)
			m.rememberPublish(h.session)
			m.confirm(h, EffectConfirmed, "")
			if traced != nil {
				m.published(h, x, 0, traced, "")
			}
			return true
		}
	}
	var with sideData
	with.parts = parts
	with.tracing = traced
	if m.needsAnnotations(v, &meta) {
		with.annotations = m.newAnnotations(v, &meta, false)
	}
	m.freshen(v)
	v.Messages++
	m.touchInline(v, &v.meta)
	r := ready.Ref{Number: v.Messages, Loc: uint64(loc), Size: uint32(len(x.Record))}
	cause := Trouble("")
	switch {
	case full != nil:
		m.countRefusal(h, x)
		m.turnAway(v, r, &meta, with)
		m.confirm(h, EffectNacked, full.Name)
		m.routes = m.routes[:0]
		if traced != nil {
			m.published(h, x, r.Number, traced, TroubleQueueFull)
		}
		return false
	case len(m.routes) == 0 && meta.key.absorbed():
		m.live.removeParts(parts)
		m.rememberPublish(h.session)
	case len(m.routes) == 0:
		cause = m.unroutable(h, x, &r, parts)
	default:
		m.enqueueAll(v, r, &meta, &with)
		m.rememberPublish(h.session)
	}
	if e := m.confirm(h, EffectConfirmed, ""); e != nil {
		e.Messages = m.backlog(v)
	}
	if traced != nil {
		m.published(h, x, r.Number, traced, cause)
	}
	return true
}

// backlogUnit is the number of body bytes that count as one message in the queue length that is
// reported with a confirm.
const backlogUnit = 4 << 10

// backlog returns the number of messages ahead of the current one in its first queue, or 0 if that
// queue has no consumers or is paused. The current message is left out, or every large message
// would count as a backlog.
func (m *Machine) backlog(v *vhost) uint32 {
	if len(m.routes) == 0 {
		return 0
	}
	q := v.queueByID(m.routes[0])
	if n := uint64(q.ready.len()); n > 1 && len(q.consumers) > 0 && !q.Paused {
		return uint32(max(n-1, (q.bytes-min(m.record.BodySize, q.bytes))/backlogUnit))
	}
	return 0
}

// countPublish updates the statistics for the current publish, after routing.
func (m *Machine) countPublish(h *channel) {
	h.publishes = true
	c := h.session.counters()
	c.published(m.record.BodySize)
	x := &h.session.vhost.defaultExchange
	if len(m.record.Exchange) > 0 {
		x = &h.session.vhost.lastExchange.counters
	}
	x.In++
	x.Out += uint64(len(m.routes))
	if h.Confirm {
		c.PublishedConfirm++
		x.Confirmed++
	}
	if len(m.routes) > 0 {
		c.Routed++
	}
	if !h.Tx {
		c.Copies += uint64(len(m.routes))
	} else if !h.Confirm {
		c.Transactional++
	}
}

// admit deduplicates, parses and routes a publish. It returns false if the publish was a duplicate
// or was refused, and has been answered.
func (m *Machine) admit(h *channel, x *entry.Publish) bool {
	if m.marked = x.Marked() && h.session.named(); m.marked && m.identify(h, x) {
		return false
	}
	if err := message.ParseRecord(x.Record, &m.record); err != nil {
		m.refuse(h, entry.KindPublish, CodeInternalError, err.Error())
		return false
	}
	m.key = nil
	if h.session.vhost.keys.users > 0 {
		m.key = m.keyOfRecord()
	}
	if len(x.Queue) > 0 {
		m.routes = m.routes[:0]
		if q := h.session.vhost.queueByName[string(x.Queue)]; q != nil {
			m.routes = append(m.routes, q.ID)
		}
		h.publishes = true
		return true
	}
	var code Code
	var text string
	if m.key == nil {
		code, text = m.route(h.session.vhost, h.session.reports())
	} else {
		code, text = m.routeKeyed(h, x)
	}
	if code == CodeOK {
		code, text = m.confinePublish(h.session)
	}
	if code != CodeOK {
		m.refuse(h, entry.KindPublish, code, text)
		return false
	}
	if h.session.vhost.noLocal > 0 {
		m.skipLocal(h.session)
	}
	m.countPublish(h)
	return true
}

// route sets m.routes to the queues of the current record, or returns a refusal. If own is set, the
// publisher is the broker, which may use internal exchanges.
func (m *Machine) route(v *vhost, own bool) (Code, string) {
	code, text := v.checkPublish(m.record.Exchange)
	if code != CodeOK && (code != CodeAccessRefused || !own || !m.has(feature.BrokerReports)) {
		return code, text
	}
	if own && m.has(feature.ProtectedReports) {
		v.router.Restrict(uint8(Builtin(m.record.Exchange).Reports))
		defer v.router.Restrict(0)
	}
	v.router.Seed(v.Messages)
	if !mayHaveCopies(m.record.Properties) {
		m.routes = v.router.Route(m.record.Exchange, m.record.RoutingKey, m.fieldsFor(v), m.routes[:0])
	} else if code, text := m.routeCopies(v); code != CodeOK {
		return code, text
	}
	if !m.routed(v, len(m.routes), len(m.record.Properties)) {
		m.work.Refused++
		return CodePreconditionFailed, m.tooMuchRouting(v, string(m.record.Exchange))
	}
	return CodeOK, ""
}

// enqueueAll adds a new message to every queue in m.routes.
func (m *Machine) enqueueAll(v *vhost, r ready.Ref, x *messageMeta, with *sideData) {
	if !with.nothing() {
		m.putSideData(v, &r, len(m.routes), *with)
	}
	for _, id := range m.routes {
		m.live.add(r.Loc, r.Size)
		m.enter(v.queueByID(id), r, x)
	}
}

// refuses returns the first queue in m.routes that is full and rejects the message, or nil. If one
// queue rejects a message, no queue gets it.
func (m *Machine) refuses(v *vhost, body uint64) *queue {
	if v.rejecting == 0 {
		return nil
	}
	for _, id := range m.routes {
		if q := v.queueByID(id); q.refuses(body) {
			return q
		}
	}
	return nil
}

// turnAway drops a rejected message. Full queues with overflow reject-publish-dlx dead-letter it.
func (m *Machine) turnAway(v *vhost, r ready.Ref, x *messageMeta, with sideData) {
	if m.observer != nil {
		m.observer.turnedAway(m.refuses(v, x.body))
	}
	routes := m.routes
	m.routes = m.routes[:0]
	for _, id := range routes {
		if q := v.queueByID(id); q.set.overflow == rejectPublishDLX && q.set.deadLetters && q.refuses(x.body) {
			m.routes = append(m.routes, id)
		}
	}
	if len(m.routes) == 0 {
		m.live.removeParts(with.parts)
		return
	}
	m.putSideData(v, &r, len(m.routes), with)
	for _, id := range m.routes {
		m.live.add(r.Loc, r.Size)
		m.deadLetter(v.queueByID(id), &r, reasonMaxLength)
	}
}

// checkPublish refuses a publish to a missing or internal exchange.
func (v *vhost) checkPublish(name []byte) (Code, string) {
	if len(name) == 0 {
		return CodeOK, ""
	}
	x := v.lastExchange
	if x == nil || x.Name != string(name) {
		if x = v.exchange[string(name)]; x == nil {
			return CodeNotFound, "no " + v.named("exchange", string(name))
		}
		v.lastExchange = x
	}
	if x.Internal {
		return CodeAccessRefused, "cannot publish to internal " + v.named("exchange", x.Name)
	}
	return CodeOK, ""
}

// recordHeaders returns the headers of the current publish, for the router.
func (m *Machine) recordHeaders() message.Table {
	t, err := message.PropertiesHeaders(m.record.Properties)
	if err != nil {
		return nil // cannot happen: the endpoint has validated them
	}
	return t
}

// unroutable drops a message without a queue, or returns it to its publisher if it is mandatory.
func (m *Machine) unroutable(h *channel, x *entry.Publish, r *ready.Ref, parts []message.Part) (cause Trouble) {
	returned := x.Mandatory && !m.toReplies()
	if m.observer != nil {
		m.observer.unroutable(h.session.vhost, string(m.record.Exchange), returned)
	}
	m.countUnroutable(h.session.vhost, returned)
	if !returned {
		h.session.counters().Dropped++
	} else {
		cause = TroubleNoRoute
		m.giveReturn(h, Content{Number: r.Number, Loc: message.Loc(r.Loc), Size: r.Size, Record: x.Record}, parts)
	}
	m.live.removeParts(parts)
	return cause
}

// giveReturn returns a mandatory message to its publisher.
func (m *Machine) giveReturn(h *channel, c Content, parts []message.Part) {
	h.session.counters().Returned++
	if e := m.emit(h.session, EffectReturned, h.Number); e != nil {
		e.Command = entry.KindPublish
		e.Code = CodeNoRoute
		e.Text = "NO_ROUTE"
		e.Content = c
		e.Parts = parts
	}
}

// enqueue adds a new or requeued message to the ready messages of a queue.
func (m *Machine) enqueue(q *queue, r ready.Ref) {
	q.ready.push(&m.queuePool, r)
	q.vhost.ready++
	m.steps += stepsCopy
	m.fingerprint += readyHash(q, &r)
	q.bytes += q.vhost.sizeOf(&r)
	if q.vhost.isPulled(&r) {
		q.pulled++
	} else if q.set.maxBytes != none {
		q.bodies += q.bodyOf(&r)
	}
	m.touchInline(q, &q.meta)
	m.wait(q)
}

// applyFragment keeps a fragment of a large message until its Publish arrives. loc is the location
// of the fragment in the log.
func (m *Machine) applyFragment(x *entry.Fragment, loc message.Loc) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	if h.PartBytes += uint64(len(x.Piece)); h.PartBytes > partBytesMax {
		m.refuse(h, entry.KindFragment, CodePreconditionFailed, "the message exceeds the limit of 128 MiB: publish a smaller one")
		return
	}
	p := message.Part{Loc: loc, Size: uint32(len(x.Piece))}
	h.Parts = append(h.Parts, p)
	m.live.add(uint64(p.Loc), p.Size)
	m.touch(h)
}

// takeParts removes the parts of a large message that a channel has collected. The caller takes
// over their references to the log.
func (m *Machine) takeParts(h *channel) []message.Part {
	parts := h.Parts
	h.Parts = nil
	h.PartBytes = 0
	m.touch(h)
	return parts
}

// dropParts releases the fragments of a message that will not be completed.
func (m *Machine) dropParts(h *channel) {
	if len(h.Parts) > 0 {
		m.live.removeParts(m.takeParts(h))
	}
}
