package core

import (
	"slices"

	"github.com/understudy-mq/understudy/internal/feature"
)

// The state machine reports events and the firehose's messages to its node, which publishes them on
// a session of its own. The reports are not replicated state, and do not count towards the work
// budget.

// The exchanges to which the broker publishes its reports.
const (
	ExchangeEvent = "amq.rabbitmq.event"
	ExchangeLog   = "amq.rabbitmq.log"
	ExchangeTrace = "amq.rabbitmq.trace"
)

// ReportsConnection is the connection name of a session without a user on which a node publishes
// its reports. Such a session may publish to internal exchanges, and is in no listing, limit or
// count.
const ReportsConnection = "broker reports"

// Watcher says which reports a node wants. Apply calls it, so it must not block. Its answers
// change nothing but Effects.Events and Effects.Taps.
type Watcher interface {
	// WantsEvents reports whether anything is bound to the cluster's event exchange.
	WantsEvents() bool
	// Traces reports whether a vhost's firehose is on.
	Traces(vhost string) bool
}

// Tap is a publish or a delivery for the firehose. The node of the client's session reports it.
type Tap struct {
	Index                   uint64 // the entry's Raft index
	Node                    uint64 // the reporting node
	Vhost, User, Connection string
	Channel                 uint16
	Queue                   string   // of a delivery; "" for a publish
	Routed                  []string // the queues of a publish
	Redelivered             bool
	Content
}

func (s *session) reports() bool { return s.Connection == ReportsConnection && s.User == "" }

// provideExchange creates the event exchange or the log exchange when a command first names it, so
// that a vhost that uses neither has the same state and listings as before they existed. The node
// refuses such a command in a vhost to which it does not publish.
func (m *Machine) provideExchange(v *vhost, name string) {
	builtin := Builtin(name)
	if !builtin.OnDemand || v.exchange[name] != nil || !m.has(feature.BrokerReports) || v.fragmented() {
		return
	}
	policies, code, _ := m.chooseForNew(v, exchangeSubject(name), v.passedExchange(name))
	if code != CodeOK {
		return
	}
	row := builtin.row(v)
	v.recordChosen(&row.chosenRow, policies)
	m.steps += stepsObject + len(v.exchanges)/pointersMoved
	m.touch(v.addExchange(row, policies))
}

// noteRebound tells every node that the bindings of the event exchange or the log exchange have
// changed.
func (m *Machine) noteRebound(source string) {
	rebound := source == ExchangeEvent || source == ExchangeLog
	m.fx.Rebound = m.fx.Rebound || rebound
	m.fx.outdated = m.fx.outdated || rebound || source == ExchangeTrace
}

// newTap appends a firehose record for a channel's message, and returns it. It returns nil if the
// firehose is off, or if the effects of the session's node are not collected.
func (m *Machine) newTap(h *channel) *Tap {
	s, fx := h.session, m.fx
	if fx.Watcher == nil || s.reports() || !fx.collects(s.Node) || !fx.Watcher.Traces(s.vhost.Name) {
		return nil
	}
	fx.Taps = append(fx.Taps, Tap{
		Index:      m.index,
		Node:       s.Node,
		Vhost:      s.vhost.Name,
		User:       s.User,
		Connection: s.Connection,
		Channel:    h.Number,
	})
	return &fx.Taps[len(fx.Taps)-1]
}

// tapPublish reports a publish to the firehose, after routing. As in RabbitMQ, that
// includes one which a queue rejects or a transaction rolls back.
func (m *Machine) tapPublish(h *channel, p *publication) {
	t := m.newTap(h)
	if t == nil {
		return
	}
	t.Content = Content{Loc: p.loc, Size: uint32(len(p.cmd.Record)), Record: p.cmd.Record, Parts: slices.Clone(p.parts)}
	for _, id := range p.routes {
		t.Routed = append(t.Routed, h.session.vhost.queue[id].Name)
	}
}

// tapDelivery reports the delivery e to the firehose.
func (m *Machine) tapDelivery(e *Effect, q *queue) {
	if t := m.newTap(m.session[e.Session].channel(e.Channel)); t != nil {
		t.Queue = q.Name
		t.Redelivered = e.Redelivered
		t.Content = e.Content
	}
}
