package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/internal/feature"
)

// ReportSet is a set of the kinds of report that the broker publishes. Its bits are stored.
type ReportSet uint8

// The kinds of message that the broker publishes about its own activity.
const (
	ReportEvents ReportSet = 1 << iota
	ReportLog
	ReportTraces
)

// ExchangeWriter says whose messages enter a built-in exchange.
type ExchangeWriter uint8

// The possible publishers to a built-in exchange. There is no default, so each entry of
// builtinExchanges names one.
const (
	WrittenByClients ExchangeWriter = iota + 1 // any client with write permission may publish
	// WrittenByBroker marks an exchange to which only the broker publishes. No message reaches it by a
	// binding, as an alternate exchange, or by dead-lettering.
	WrittenByBroker
)

// BuiltinExchange describes an exchange that the broker creates, and who may use it. Binding from
// one always needs read permission on it.
type BuiltinExchange struct {
	Name   string
	Writer ExchangeWriter
	// Reports is set if only users who may read the exchange may read its messages in a queue. Such
	// an exchange is internal.
	Reports ReportSet
	// Monitored is set if readers in vhost "/" always need the monitoring or the administrator tag.
	Monitored bool
	// OnDemand is set if the first command that names the exchange creates it.
	OnDemand bool

	kind route.Kind
}

// builtinExchanges has every exchange that no client declares, except for the default exchange.
var builtinExchanges = [...]BuiltinExchange{
	{Name: "amq.direct", kind: route.Direct, Writer: WrittenByClients},
	{Name: "amq.fanout", kind: route.Fanout, Writer: WrittenByClients},
	{Name: "amq.topic", kind: route.Topic, Writer: WrittenByClients},
	{Name: "amq.headers", kind: route.Headers, Writer: WrittenByClients},
	{Name: "amq.match", kind: route.Headers, Writer: WrittenByClients},
	{Name: ExchangeTrace, kind: route.Topic, Writer: WrittenByBroker, Reports: ReportTraces},
	{Name: ExchangeEvent, kind: route.Topic, Writer: WrittenByBroker, Reports: ReportEvents, Monitored: true, OnDemand: true},
	{Name: ExchangeLog, kind: route.Topic, Writer: WrittenByBroker, Reports: ReportLog, OnDemand: true},
	// These exchanges announce the nodes' addresses. amq.failover and amq.qpid are the names that
	// Qpid's clients know.
	{Name: "amq.session", kind: route.Topic, Writer: WrittenByBroker},
	{Name: "amq.failover", kind: route.Fanout, Writer: WrittenByBroker},
	{Name: "amq.qpid", kind: route.Topic, Writer: WrittenByBroker},
}

// BuiltinExchanges returns the table of the built-in exchanges.
func BuiltinExchanges() []BuiltinExchange { return slices.Clone(builtinExchanges[:]) }

// Builtin describes the built-in exchange with that name, or returns the zero value. It does not
// allocate.
func Builtin[T ~string | ~[]byte](name T) BuiltinExchange {
	if len(name) > len("amq.") && string(name[:len("amq.")]) == "amq." {
		for i := range builtinExchanges {
			if builtinExchanges[i].Name == string(name) {
				return builtinExchanges[i]
			}
		}
	}
	return BuiltinExchange{}
}

// Announces reports whether the broker uses the exchange to notify clients about sessions and
// nodes.
func (x BuiltinExchange) Announces() bool { return x.Writer == WrittenByBroker && x.Reports == 0 }

func (x BuiltinExchange) row(v *vhost) exchangeRow {
	return exchangeRow{Vhost: v.Vhost, Name: x.Name, Type: x.kind, Durable: true, Internal: x.Reports != 0}
}

// exchange returns the name of the first exchange whose reports are in the set.
func (set ReportSet) exchange() string {
	for i := range builtinExchanges {
		if builtinExchanges[i].Reports&set != 0 {
			return builtinExchanges[i].Name
		}
	}
	return ""
}

// sealed reports whether an exchange takes only the broker's own publishes.
func (v *vhost) sealed(exchange string) bool {
	return v.has(feature.ProtectedReports) && Builtin(exchange).Writer == WrittenByBroker
}
