package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// routePublish is the second stage. It parses the message, and finds its queues and the exchanges
// that delay it.
func (m *Machine) routePublish(h *channel, p *publication) (ok bool) {
	v := h.session.vhost
	if err := message.ParseRecord(p.cmd.Record, &p.record); err != nil {
		m.refuse(h, entry.KindPublish, CodeInternalError, err.Error())
		return false
	}
	p.messageMeta = messageMeta{ttl: none, body: p.record.BodySize}
	if message.HasAny(p.record.Properties, message.PropHeaders) {
		p.due = m.dueOf(&p.record)
	}
	if v.keys.users > 0 {
		p.key = m.keyOfRecord(&p.record)
	}
	if len(v.groupSources) > 0 {
		p.findKeys()
	}
	p.topic = h.session.routedTopic(&m.context, &p.record)
	p.held = nil
	if len(p.cmd.Queue) > 0 {
		routeToQueue(h, p)
	} else if code, text := m.routeThroughExchange(h, p); code != CodeOK {
		m.refuse(h, entry.KindPublish, code, text)
		return false
	}
	p.read(p.record.Properties, m.has(feature.QuorumPriorities))
	if p.cmd.Lifetime != 0 && m.has(feature.UnchangedMoves) {
		p.ttl = int64(min(p.cmd.Lifetime, expiryMax))
	}
	p.parts = nil
	if p.cmd.Fragmented {
		p.parts = h.takeParts(&m.context)
	}
	if v.taps > 0 {
		m.tapPublish(h, p)
	}
	return true
}

// routeToQueue routes a publish that names its queue. No exchange counts or delays it.
func routeToQueue(h *channel, p *publication) {
	p.routes = p.routes[:0]
	if q := h.session.vhost.queueByName[string(p.cmd.Queue)]; q != nil {
		p.routes = append(p.routes, q.ID)
	}
	h.publishes = true
}

// routeThroughExchange routes a publish by its exchange's bindings, and removes the queues that its
// session must not reach. It returns a refusal, or CodeOK.
func (m *Machine) routeThroughExchange(h *channel, p *publication) (code Code, text string) {
	s := h.session
	p.divisible = p.key == nil && !h.Tx
	if p.key == nil {
		code, text = s.vhost.route(&m.context, p, s.reports())
	} else {
		code, text = h.routeKeyed(&m.context, p)
	}
	if code == CodeOK && (s.Barred != 0 || s.reports()) {
		code, text = m.confinePublish(s, p)
	}
	if code != CodeOK {
		return code, text
	}
	if s.vhost.noLocal > 0 {
		p.routes = s.skipLocal(&m.context, p.routes, p.record.RoutingKey, p.topic)
	}
	countPublish(h, p)
	if s.vhost.delaying > 0 {
		p.held, p.wait = s.vhost.heldBack(p)
	}
	return CodeOK, ""
}

// route sets p.routes to the queues of a publish, or returns a refusal. If own is set, the
// publisher is the broker, which may use internal exchanges.
func (v *vhost) route(cx *context, p *publication, own bool) (Code, string) {
	code, text := v.checkPublish(p.record.Exchange)
	if code != CodeOK && (code != CodeAccessRefused || !own || !cx.has(feature.BrokerReports)) {
		return code, text
	}
	if own && cx.has(feature.ProtectedReports) {
		v.router.Restrict(uint8(Builtin(p.record.Exchange).Reports))
		defer v.router.Restrict(0)
	}
	if len(v.filters) > 0 && p.divisible && cx.has(feature.SlicedFanOut) {
		v.router.Limit(cx.budget.message + v.fleetSteps())
		defer v.router.Limit(cx.budget.message)
	}
	v.router.Seed(v.Messages)
	if p.topic != "" {
		v.routeTopic(p)
	} else if !route.MayHaveCopies(p.record.Properties) {
		p.routes = v.router.Route(p.record.Exchange, p.record.RoutingKey, p.fieldsFor(v), p.routes[:0])
	} else if code, text := v.routeCopies(cx, p); code != CodeOK {
		return code, text
	}
	if !v.routed(cx, weighCopies(len(p.routes), p.due), len(p.record.Properties)) && !v.mayFanOut(cx, p) {
		cx.work.Refused++
		return CodePreconditionFailed, cx.tooMuchRouting(v, string(p.record.Exchange))
	}
	return CodeOK, ""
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

// parseHeaders returns the headers of the message.
func (p *publication) parseHeaders() message.Table {
	t, err := message.PropertiesHeaders(p.record.Properties)
	if err != nil {
		return nil // cannot happen: the endpoint has validated them
	}
	return t
}

// countPublish updates the statistics for a publish, after routing.
func countPublish(h *channel, p *publication) {
	h.publishes = true
	c := h.session.counters()
	c.CountPublish(p.record.BodySize)
	x := &h.session.vhost.defaultExchange
	if len(p.record.Exchange) > 0 {
		x = &h.session.vhost.lastExchange.counters
	}
	x.In++
	x.Out += uint64(len(p.routes))
	if h.Confirm {
		c.PublishedConfirm++
		x.Confirmed++
	}
	if len(p.routes) > 0 {
		c.Routed++
	}
	if !h.Tx {
		c.Copies += uint64(len(p.routes))
	} else if !h.Confirm {
		c.Transactional++
	}
}
