package core

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// Event is a change for the event exchange, with RabbitMQ's routing key and header names.
type Event struct {
	Index   uint64 // the entry's Raft index
	Node    uint64 // the reporting node
	Stamp   int64  // Unix ms
	Key     string
	Headers message.Table // omits the nested tables of the fields below; AllHeaders has all

	// Apply neither parses nor copies a table that a client has written. These bytes never change.
	nested  nestedTable
	encoded []byte // all headers, of an event that came from another node
}

// nestedTable is a header whose value is an encoded table. The zero value is no header.
type nestedTable struct {
	name  string
	table []byte
}

// Size returns the bytes of the headers that AllHeaders has to parse.
func (e *Event) Size() int { return len(e.nested.table) + len(e.encoded) }

// AllHeaders returns the event's headers. Its work grows with Size, so it is not for the apply
// goroutine.
func (e *Event) AllHeaders() message.Table {
	switch {
	case e.encoded != nil:
		return message.TableOf(e.encoded)
	case e.nested.name == "":
		return e.Headers
	}
	return append(slices.Clip(e.Headers), message.Field{Key: e.nested.name, Value: message.TableOf(e.nested.table)})
}

// encodeHeaders returns the encoding of AllHeaders, without parsing.
func (e *Event) encodeHeaders() []byte {
	b := message.AppendTable(slices.Clip(e.encoded), e.Headers)
	if e.nested.name == "" {
		return b
	}
	b = append(append(b, byte(len(e.nested.name))), e.nested.name...)
	b = binary.BigEndian.AppendUint32(append(b, 'F'), uint32(len(e.nested.table)))
	return append(b, e.nested.table...)
}

// InternalUser is RabbitMQ's name for the author of a change that no user has asked for.
const InternalUser = "rmq-internal"

// ProcessID returns the identifier that events give a connection, or with a number above 0 one of
// its channels. RabbitMQ has the id of an Erlang process there.
func ProcessID(connection string, channel uint16) string {
	if channel == 0 {
		return "<" + connection + ">"
	}
	return fmt.Sprintf("<%s (%d)>", connection, channel)
}

// noteActor records the user of a command that may cause events.
func (m *Machine) noteActor(cmd entry.Command) {
	x, ok := cmd.(interface{ Sender() *entry.Ref })
	if kind := cmd.Kind(); !ok || kind == entry.KindEnd || kind == entry.KindDetach || kind == entry.KindUnreadable ||
		kind == entry.KindRevoked {
		return
	}
	if s := m.addressed(x.Sender().Session); s != nil {
		m.actor = s.User
	}
}

// watched reports whether the events of the current command are collected.
func (m *Machine) watched() bool {
	fx := m.fx
	return fx.Watcher != nil && (fx.Rebound || fx.Watcher.WantsEvents()) && fx.collects(m.reporter())
}

// watchedIn reports whether events about a vhost's topology are collected. In a fragmented vhost,
// only the first fragment reports them.
func (m *Machine) watchedIn(v *vhost) bool { return v.fragment == 0 && !v.hidden() && m.watched() }

// reporter returns the node that reports the events of the current command: the node that proposed
// the command, or the leader if that node is down. Every replica chooses the same node, so each
// event is reported once.
func (m *Machine) reporter() uint64 {
	if n := m.node(m.batch.Node); n == nil || !n.Up {
		return m.header.Leader
	}
	return m.batch.Node
}

// report appends an event. fields are names and values in turn. The last value may be an encoded
// table, as a []byte.
func (m *Machine) report(key, user string, fields ...any) {
	var nested nestedTable
	if table, ok := fields[len(fields)-1].([]byte); ok {
		nested = nestedTable{fields[len(fields)-2].(string), table}
		fields = fields[:len(fields)-2]
	}
	headers := message.Table{{Key: "user_who_performed_action", Value: cmp.Or(user, InternalUser)}}
	for i := 0; i < len(fields); i += 2 {
		headers = append(headers, message.Field{Key: fields[i].(string), Value: fields[i+1]})
	}
	m.fx.Events = append(m.fx.Events, Event{Index: m.index, Node: m.reporter(), Stamp: m.header.Stamp, Key: key,
		Headers: headers, nested: nested})
}

// module returns RabbitMQ's internal name of the queue's type.
func (q *queue) module() string { return "rabbit_" + q.subject().of.String() + "_queue" }

func (m *Machine) reportQueue(q *queue) {
	if !m.watchedIn(q.vhost) || isReplies(q.Name) {
		return
	}
	if q.gone {
		m.report("queue.deleted", m.actor, "vhost", q.vhost.Name, "name", q.Name, "type", q.module())
		return
	}
	owner := ""
	if s := m.session[q.Owner]; s != nil {
		owner = ProcessID(s.Connection, 0)
	}
	m.report("queue.created", m.actor, "vhost", q.vhost.Name, "name", q.Name, "type", q.module(), "durable", q.Durable,
		"auto_delete", q.AutoDelete, "exclusive", q.Owner != 0, "owner_pid", owner, "arguments", q.Arguments)
}

func (m *Machine) reportQueuePolicy(q *queue) {
	if !m.watchedIn(q.vhost) {
		return
	}
	p := cmp.Or(q.policy, q.operator)
	if p == nil {
		m.report("queue.policy.cleared", "", "vhost", q.vhost.Name, "name", q.Name, "type", q.module())
		return
	}
	if next := q.vhost.change.next; next != nil && next == q.operator {
		p = next
	}
	m.report("queue.policy.updated", "", "vhost", q.vhost.Name, "name", q.Name, "type", q.module(),
		"pattern", p.Pattern, "apply-to", p.ApplyTo, "priority", p.Priority, "definition", p.Definition)
}

func (m *Machine) reportExchange(v *vhost, x *exchange) {
	switch m.fx.outdated = m.fx.outdated || x.gone; {
	case !m.watchedIn(v):
	case x.gone:
		m.report("exchange.deleted", m.actor, "vhost", v.Name, "name", x.Name)
	default:
		m.report("exchange.created", m.actor, "vhost", v.Name, "name", x.Name, "type", x.typeName(), "durable", x.Durable,
			"auto_delete", x.AutoDelete, "internal", x.Internal, "policy", x.policy.nameOf(), "arguments", x.Arguments)
	}
}

func (m *Machine) reportBinding(v *vhost, b *binding) {
	m.noteRebound(b.Source)
	if !m.watchedIn(v) {
		return
	}
	key, kind := "binding.created", "exchange"
	if b.gone {
		key = "binding.deleted"
	}
	if b.ToQueue {
		kind = "queue"
	}
	m.report(key, m.actor, "vhost", v.Name, "source_name", b.Source, "source_kind", "exchange",
		"destination_name", b.Destination, "destination_kind", kind, "routing_key", b.Key, "arguments", b.Arguments)
}

func (m *Machine) reportConsumer(c *consumer) {
	if !m.watched() || c.queue.vhost.hidden() || isReplies(c.queue.Name) {
		return
	}
	fields := []any{"vhost", c.queue.vhost.Name, "queue", c.queue.Name, "consumer_tag", c.Tag,
		"channel", ProcessID(c.channel.session.Connection, c.Channel)}
	if c.gone {
		m.report("consumer.deleted", m.actor, fields...)
		return
	}
	m.report("consumer.created", m.actor, append(fields, "exclusive", c.Exclusive, "ack_required", !c.NoAck,
		"prefetch_count", int64(c.Limit), "arguments", c.Arguments)...)
}

// hasChannelEvents reports whether the session is a connection of AMQP 0-9-1 or STOMP. As in
// RabbitMQ, the HTTP API, MQTT and AMQP 1.0 have no channel events.
func (s *session) hasChannelEvents() bool {
	p := s.protocol()
	return (p == entry.ProtocolAMQP091 || p == entry.ProtocolSTOMP) && strings.Contains(s.Connection, " -> ")
}

func (m *Machine) reportChannelOpened(h *channel) {
	if s := h.session; m.watched() && s.hasChannelEvents() {
		m.report("channel.created", s.User, "vhost", s.vhost.Name, "user", s.User, "number", int64(h.Number),
			"name", fmt.Sprintf("%s (%d)", s.Connection, h.Number),
			"pid", ProcessID(s.Connection, h.Number), "connection", ProcessID(s.Connection, 0))
	}
}

// reportChannelClosed emits the event for a closed channel. It is called before a channel fails, is
// parked or ends, and reports only the first of these.
func (m *Machine) reportChannelClosed(h *channel) {
	if s := h.session; !h.Dead && m.watched() && s.hasChannelEvents() {
		m.report("channel.closed", s.User, "pid", ProcessID(s.Connection, h.Number), "consumer_count", int64(len(h.consumers)))
	}
}
