package core

import (
	"errors"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/lists"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/invariant"
)

type bindingRow struct {
	Vhost               uint32
	Source, Destination string
	ToQueue             bool
	Key                 string
	Arguments           []byte
	Shuns               ReportSet // between exchanges: the reports that its author may not read
	Position            uint64    // in a hashing exchange, or 0: see exchange_hashing.go
}

// binding routes messages from an exchange to a queue or another exchange.
type binding struct {
	meta
	bindingRow
	identity string // the row's key
	source   *exchange

	changedAt uint64 // see View.basisFloor

	// queue or exchange is the destination.
	//
	// Invariant: exactly one of the two is set.
	queue    *queue
	exchange *exchange

	// These fields make the removal of a binding cheap.
	//
	// Invariant: they are its indexes in vhost.bindings, in source.from, and in the destination's
	// list.
	at           int
	atFrom, atTo int
}

func (b *binding) key(dst []byte) []byte { return append(dst, b.identity...) }
func (b *bindingRow) code(c *codec.Coder) {
	c.U32(&b.Vhost)
	c.Text(&b.Source)
	c.Text(&b.Destination)
	c.Bool(&b.ToQueue)
	c.Text(&b.Key)
	c.Bytes(&b.Arguments)
	if c.Tail(b.Shuns != 0 || b.Position != 0) {
		c.U8((*uint8)(&b.Shuns))
	}
	if c.Tail(b.Position != 0) {
		c.U64(&b.Position)
	}
}

// bindingIdentity returns the row key that identifies a binding. As in RabbitMQ, the order of its
// arguments does not matter.
func bindingIdentity(b *bindingRow, args message.Table) string {
	key := codec.Key(nil, tableBinding, uint64(b.Vhost))
	c := codec.Coder{Buf: key, Encoding: true}
	c.Text(&b.Source)
	c.Text(&b.Destination)
	c.Bool(&b.ToQueue)
	c.Text(&b.Key)
	return string(c.Buf) + route.Identity(args)
}

// dest returns the binding's destination in the router's form.
func (b *binding) dest() route.Dest {
	if b.queue != nil {
		return route.Dest{Queue: b.queue.ID}
	}
	return route.Dest{Exchange: b.Destination}
}

// prepareBinding resolves the source and destination of a bind or unbind. A code other than CodeOK
// is a refusal; CodeNotFound means that one of them is missing.
func (h *channel) prepareBinding(x *entry.Binding, toQueue bool) (b *binding, args message.Table, code Code, text string) {
	v := h.session.vhost
	x.Source, x.Destination = cleanName(x.Source), cleanName(x.Destination)
	b = &binding{bindingRow: bindingRow{Vhost: v.Vhost, Source: x.Source, Destination: x.Destination, ToQueue: toQueue,
		Key: x.Key, Arguments: clone(x.Arguments)}}
	if x.Source == "" || (!toQueue && x.Destination == "") {
		return b, nil, CodeAccessRefused, textDefaultExchange
	}
	args, err := message.ParseTable(x.Arguments)
	if err != nil {
		return b, nil, CodeSyntaxError, "malformed arguments: " + err.Error()
	}
	if b.source = v.exchange[x.Source]; b.source == nil {
		return b, nil, CodeNotFound, "no " + v.named("exchange", x.Source)
	}
	if toQueue {
		if b.queue = v.queueByName[x.Destination]; b.queue == nil {
			return b, nil, CodeNotFound, "no " + v.named("queue", x.Destination)
		}
		if code, text = b.queue.check(h.session); code != CodeOK {
			return b, nil, code, text
		}
	} else if b.exchange = v.exchange[x.Destination]; b.exchange == nil {
		return b, nil, CodeNotFound, "no " + v.named("exchange", x.Destination)
	}
	b.identity = bindingIdentity(&b.bindingRow, args)
	b.Position = b.source.requestedPosition(x)
	return b, args, CodeOK, ""
}

func (m *Machine) applyBind(x *entry.Binding, kind entry.Kind) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	m.provideExchange(h.session.vhost, x.Source)
	b, args, code, text := h.prepareBinding(x, kind == entry.KindQueueBind)
	if code == CodeOK {
		code, text = m.checkReportBinding(h.session, b)
	}
	if code == CodeOK {
		code, text = m.bind(h.session.vhost, b, args)
	}
	if code != CodeOK {
		m.refuse(h, kind, code, text)
		return
	}
	m.markReportQueue(b)
	b.confine(&m.context, h.session, args)
	m.reply(h, kind, x.NoWait)
}

func (m *Machine) bind(v *vhost, b *binding, args message.Table) (Code, string) {
	if old := v.binding[b.identity]; old != nil {
		if m.standIn.copying && b.Position != 0 {
			old.repairPosition(&m.context, v, b.Position)
		}
		return CodeOK, ""
	}
	if code, text := v.checkBindings(&m.context); code != CodeOK {
		return code, text
	}
	if err := b.checkSelector(&m.context, v, args); err != nil {
		return CodePreconditionFailed, err.Error()
	}
	if err := v.router.Bind(b.Source, b.dest(), b.Key, args); errors.Is(err, route.ErrMatch) ||
		errors.Is(err, route.ErrWeight) || errors.Is(err, route.ErrKey) {
		return CodePreconditionFailed, err.Error()
	} else if err != nil {
		return CodeInternalError, err.Error()
	}
	m.steps += stepsObject + stepsByte*len(b.Key)
	b.takePosition(&m.context)
	v.indexPosition(b, args)
	v.addBinding(b)
	v.configureBinding(b)
	m.touch(b)
	m.countTopology()
	m.reportBinding(v, b)
	return CodeOK, ""
}

func (v *vhost) addBinding(b *binding) {
	if b.source.Type == route.Headers {
		v.byHeaders++
	}
	if b.Source == ExchangeTrace {
		v.taps++
	}
	b.countReportBinding(1)
	b.countArguments(1)
	b.at = len(v.bindings)
	b.atFrom = len(b.source.from)
	v.bindings = append(v.bindings, b)
	v.binding[b.identity] = b
	b.source.from = append(b.source.from, b)
	to := b.toList()
	b.atTo = len(*to)
	*to = append(*to, b)
	id := subscribedBinding{b.Source, b.Destination, b.Key}
	if uses := v.filters[id]; uses != nil {
		v.tellFilter(id, uses)
	}
}

// countArguments adds a binding to (n = 1) or removes it from (n = -1) its queue's count of bindings
// with arguments.
func (b *binding) countArguments(n int32) {
	if b.queue != nil && len(b.Arguments) > 0 {
		b.queue.bindingsWithArguments += n
	}
}

// toList is the destination's list of bindings that lead to it.
func (b *binding) toList() *[]*binding {
	if b.queue != nil {
		return &b.queue.bindings
	}
	return &b.exchange.to
}

// applyUnbind removes a binding. It succeeds even if the binding, its source or its destination
// does not exist.
func (m *Machine) applyUnbind(x *entry.Binding, kind entry.Kind) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	v := h.session.vhost
	b, _, code, text := h.prepareBinding(x, kind == entry.KindQueueUnbind)
	if code != CodeOK && code != CodeNotFound {
		m.refuse(h, kind, code, text)
		return
	}
	if old := v.binding[b.identity]; code == CodeOK && old != nil {
		m.removeBinding(v, old)
		old.leaveRing(&m.context, v)
		m.deleteDoomed(v)
	}
	m.reply(h, kind, x.NoWait)
}

// removeBinding removes a binding. An auto-delete exchange that loses its last binding is added to
// m.doomed for deletion; one that never had a binding is therefore kept.
func (m *Machine) removeBinding(v *vhost, b *binding) {
	invariant.Check(!b.gone, "a binding is removed twice")
	m.steps += stepsObject + len(b.Key) + len(b.Arguments)
	args, err := message.ParseTable(b.Arguments)
	if err == nil { // always, because the bind parsed the same arguments
		v.router.Unbind(b.Source, b.dest(), b.Key, args)
	}
	if b.source.Type == route.Headers {
		v.byHeaders--
	}
	if b.Source == ExchangeTrace {
		v.taps--
	}
	b.countReportBinding(-1)
	b.countArguments(-1)
	b.disown()
	delete(v.binding, b.identity)
	if x := lists.Take(&v.bindings, b.at); x != nil {
		x.at = b.at
	}
	if x := lists.Take(&b.source.from, b.atFrom); x != nil {
		x.atFrom = b.atFrom
	}
	if x := lists.Take(b.toList(), b.atTo); x != nil {
		x.atTo = b.atTo
	}
	b.gone = true
	m.touch(b)
	m.reportBinding(v, b)
	if b.source.AutoDelete && len(b.source.from) == 0 {
		m.doomed = append(m.doomed, b.source)
	}
}
