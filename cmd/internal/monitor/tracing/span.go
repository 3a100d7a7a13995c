package tracing

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/understudy-mq/understudy/core"
)

// span appends the span for one event in a message's life to an encoded ScopeSpans. It returns
// false if the message's trace context cannot be decoded.
func (e *exporter) span(m *wire, x *finished) bool {
	o, ok := decode(x.Trace)
	if !ok {
		return false
	}
	parent := above(o.trace, x.Step)
	if x.Kind == core.StepPublished || isStreamed(x.Step) {
		parent = o.parent
	}
	m.within(spansOfScope, func() { x.write(m, &o, parent) })
	if e.step != nil && !isStreamed(x.Step) {
		e.step(operations[x.Kind], x.over.Sub(o.began), o.trace)
	}
	return true
}

func (x *finished) write(m *wire, o *origin, parent trace.SpanID) {
	own, began := span(o.trace, x.Step), x.began(o)
	m.octets(spanTrace, o.trace[:])
	m.octets(spanID, own[:])
	flags := uint32(flagSampled | flagKnown)
	if parent.IsValid() {
		m.octets(spanParent, parent[:])
		flags |= flagRemote
	}
	m.flags(spanFlags, flags)
	m.text(spanName, x.name())
	m.number(spanKind, x.kind())
	m.time(spanStart, began)
	m.time(spanEnd, x.over)
	x.describe(attributes{m}, o)
	if x.Kind == core.StepPublished {
		applied := time.Unix(0, x.Applied)
		m.event(eventLogged, between(began, time.UnixMilli(x.Stamp), applied))
		m.event(eventCommitted, applied)
	}
	if x.Kind == core.StepDelivered && x.Attempt > 1 {
		before := attempt(o.trace, x.Step, x.Attempt-1)
		m.within(spanLinks, func() {
			m.octets(linkTrace, o.trace[:])
			m.octets(linkSpan, before[:])
			m.flags(linkFlags, flagSampled|flagKnown|flagRemote)
		})
	}
	if x.Fault != "" {
		m.within(spanStatus, func() {
			m.text(statusMessage, string(x.Fault))
			m.number(statusCode, statusError)
		})
	}
}

func (m *wire) event(name string, at time.Time) {
	m.within(spanEvents, func() {
		m.time(eventTime, at)
		m.text(eventName, name)
	})
}

// between clamps at to the range from first to last. This is needed because the nodes' clocks
// differ, and an entry's timestamp has only millisecond precision.
func between(first, at, last time.Time) time.Time {
	switch {
	case at.Before(first):
		return first
	case at.After(last):
		return last
	}
	return at
}

func (x *finished) began(o *origin) time.Time {
	switch x.Kind {
	case core.StepPublished:
		return o.began
	case core.StepDelivered:
		return time.Unix(0, x.Applied)
	}
	return between(o.began, time.UnixMilli(x.Stamp), x.over)
}

// name returns the span's name: the operation, and the queue or exchange. It omits names that the
// broker has generated, because their number is unbounded.
func (x *finished) name() string {
	to := x.Queue
	if x.Kind == core.StepPublished {
		to = cmp.Or(x.Exchange, x.RoutingKey)
	}
	if to == "" || generated(to) {
		return operations[x.Kind]
	}
	return operations[x.Kind] + " " + to
}

func generated(name string) bool {
	return strings.HasPrefix(name, "amq.gen") || strings.HasPrefix(name, "amq.rabbitmq.reply-to")
}

// destination returns "exchange:key:queue". It omits empty parts, and the queue if its name equals
// the key.
func (x *finished) destination() string {
	queue := x.Queue
	if queue == x.RoutingKey {
		queue = ""
	}
	parts := slices.DeleteFunc([]string{x.Exchange, x.RoutingKey, queue}, func(s string) bool { return s == "" })
	return cmp.Or(strings.Join(parts, ":"), "amq.default")
}

func (x *finished) kind() uint64 {
	switch x.Kind {
	case core.StepPublished:
		return kindConsumer // the broker consumes the publisher's message
	case core.StepDelivered:
		return kindProducer
	}
	return kindInternal
}

// describe appends the span attributes for one event in a message's life.
func (x *finished) describe(a attributes, o *origin) {
	a.text(keySystem, system)
	a.text(keyOperation, operations[x.Kind])
	a.text(keyVhost, x.Vhost)
	a.number(keyNode, x.Node)
	a.text(keyDestination, x.destination())
	if x.Client != "" {
		x.describeClient(a)
	}
	if isStreamed(x.Step) {
		a.number(keyNumber, x.Number)
		return
	}
	a.number(keyGeneration, x.Generation)
	if x.Number != 0 {
		a.number(keyNumber, x.Number)
	}
	if x.Attempt != 0 {
		a.number(keyAttempt, uint64(x.Attempt))
	}
	switch x.Kind {
	case core.StepPublished, core.StepDeadLettered:
		a.number(keyQueues, uint64(x.Queues))
	default:
		a.text(keyPublishedAt, o.began.UTC().Format(time.RFC3339Nano))
		a.number(keyPublishedBy, o.node)
	}
	if x.Tag != 0 {
		a.number(keyDeliveryTag, x.Tag)
	}
	if x.Multiple {
		a.truth(keyMultiple)
	}
	if x.Fault != "" {
		a.text(keyErrorType, string(x.Fault))
	}
}

// describeClient appends the attributes of a message that a client has published or received.
func (x *finished) describeClient(a attributes) {
	a.number(keyBodySize, x.BodySize)
	if x.RoutingKey != "" {
		a.text(keyRoutingKey, x.RoutingKey)
	}
	if x.ID != "" {
		a.text(keyMessageID, x.ID)
	}
	if host, port, err := net.SplitHostPort(x.Client); err == nil {
		n, _ := strconv.ParseUint(port, 10, 16)
		a.text(keyPeer, host)
		a.number(keyPeerPort, n)
	}
}
