package telemetry

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// RabbitMQ's label values, in the order in which Messages has their counters.
var (
	protocols  = [entry.Protocols]string{"amqp091", "amqp10", "mqtt310", "mqtt311", "mqtt50", "stomp"}
	queueTypes = [core.QueueKinds]string{"rabbit_classic_queue", "rabbit_quorum_queue", "rabbit_stream_queue", "rabbit_volatile_queue"}
	strategies = [core.Strategies]string{"disabled", "at_most_once", "at_least_once"}
)

// AddTraffic adds the increase between two readings of the same clients' counters.
func (m *Messages) AddTraffic(now, earlier *core.Traffic) {
	m.Counters.Add(new(now.Since(earlier.Counters)))
	m.ByProtocol[now.Protocol].AddIncrease(now, earlier)
}

// shows reports whether a protocol has series. MQTT and STOMP have none unless the node listens for
// them, or reports the traffic of a proxy that does.
func (m *Messages) shows(p entry.Protocol) bool {
	switch {
	case p <= entry.ProtocolAMQP10, m.ByProtocol[p] != core.Traffic{}:
		return true
	case p == entry.ProtocolSTOMP:
		return slices.Contains(m.Plugins, "rabbitmq_stomp")
	}
	return slices.Contains(m.Plugins, "rabbitmq_mqtt")
}

// copies returns the number of routed messages, counted once for each queue.
func (m *Messages) copies() (sum uint64) {
	for i := range m.ByProtocol {
		sum += m.ByProtocol[i].Copies
	}
	return sum
}

// AddDeadLetters adds the increase between two readings of a vhost's dead letters.
func (m *Messages) AddDeadLetters(now, earlier *core.DeadLetters) {
	for kind := range now {
		for strategy, counts := range now[kind] {
			m.DeadLetters[kind][strategy].Add(counts.Since(earlier[kind][strategy]))
		}
	}
	m.Buried = m.DeadLetters.Forwarded()
}

const global = "rabbitmq_global_messages_"

// protocolRows returns the series of one protocol's clients.
func protocolRows(p entry.Protocol) []row {
	rows := counterRows(global, publishRows, prometheus.Labels{"protocol": protocols[p]},
		func(m *Messages) *core.Traffic { return &m.ByProtocol[p] })
	for kind, queueType := range queueTypes {
		rows = append(rows, counterRows(global, deliveryRows(), prometheus.Labels{"protocol": protocols[p], "queue_type": queueType},
			func(m *Messages) *core.QueueCounters { return &m.ByProtocol[p].ByKind[kind] })...)
	}
	return append(rows, clientRows(p)...)
}

// messageRows are the counters that RabbitMQ's dashboards read, and some of ours.
func messageRows() []row {
	rows := counterRows("", churnRows, nil, func(m *Messages) *Messages { return m })
	for kind, queueType := range queueTypes {
		for i, strategy := range strategies {
			labels := prometheus.Labels{"queue_type": queueType, "dead_letter_strategy": strategy}
			rows = append(rows, counterRows(global+"dead_lettered_", letterRows(core.QueueKind(kind), i), labels,
				func(m *Messages) *core.Buried { return &m.DeadLetters[kind][i] })...)
		}
	}
	return rows
}

// counterRows returns a counter for each metric, which reads the given part of Messages.
func counterRows[T any](prefix string, metrics []metric[T], labels prometheus.Labels, part func(*Messages) *T) (rows []row) {
	for _, m := range metrics {
		rows = append(rows, row{prometheus.NewDesc(prefix+m.name+"_total", m.help, nil, labels), prometheus.CounterValue,
			func(r *scraped) float64 { return float64(m.value(part(&r.messages))) }})
	}
	return rows
}

// Help texts that the node's counters share with those of exchanges.
const (
	helpPublished = "Messages that clients have published."
	helpConfirmed = "Messages confirmed to their publishers."
	helpDropped   = "Messages dropped because no queue was bound for them."
	helpReturned  = "Mandatory messages returned to their publishers because no queue was bound for them."
)

// publishRows count the publishes of this node's clients.
var publishRows = []metric[core.Traffic]{
	{"received", helpPublished, func(t *core.Traffic) uint64 { return t.Published }},
	{"received_confirm", "Messages published with confirms or in transactions.",
		func(t *core.Traffic) uint64 { return t.PublishedConfirm + t.Transactional }},
	{"routed", "Published messages that were routed, counted once for each queue.", func(t *core.Traffic) uint64 { return t.Copies }},
	{"confirmed", helpConfirmed, func(t *core.Traffic) uint64 { return t.Confirmed }},
	{"unroutable_dropped", helpDropped, func(t *core.Traffic) uint64 { return t.Dropped }},
	{"unroutable_returned", helpReturned, func(t *core.Traffic) uint64 { return t.Returned }},
}

// deliveryCounters have one name among the node's metrics, and another among those of queues.
var deliveryCounters = []struct {
	global, perQueue, help string
	value                  func(*core.QueueCounters) uint64
}{
	{"delivered_consume_manual_ack", "messages_delivered_ack", "Deliveries to consumers with manual acknowledgement.",
		func(c *core.QueueCounters) uint64 { return c.Delivered }},
	{"delivered_consume_auto_ack", "messages_delivered", "Deliveries to consumers with automatic acknowledgement.",
		func(c *core.QueueCounters) uint64 { return c.DeliveredNoAck }},
	{"delivered_get_manual_ack", "get_ack", "Messages fetched by basic.get with manual acknowledgement.",
		func(c *core.QueueCounters) uint64 { return c.Got }},
	{"delivered_get_auto_ack", "get", "Messages fetched by basic.get with automatic acknowledgement.",
		func(c *core.QueueCounters) uint64 { return c.GotNoAck }},
	{"redelivered", "messages_redelivered", "Deliveries of messages that had been delivered before.",
		func(c *core.QueueCounters) uint64 { return c.Redelivered }},
	{"acknowledged", "messages_acked", "Deliveries that clients have acknowledged.",
		func(c *core.QueueCounters) uint64 { return c.Acknowledged }},
	{"get_empty", "get_empty", "Calls of basic.get on an empty queue.",
		func(c *core.QueueCounters) uint64 { return c.GotEmpty }},
}

// deliveryRows returns the counters of the deliveries to this node's clients.
func deliveryRows() []metric[core.QueueCounters] {
	rows := []metric[core.QueueCounters]{{"delivered", "Messages delivered to consumers or fetched by basic.get.", deliveries}}
	for _, c := range deliveryCounters {
		rows = append(rows, metric[core.QueueCounters]{c.global, c.help, c.value})
	}
	return rows
}

func deliveries(c *core.QueueCounters) uint64 {
	return c.Delivered + c.DeliveredNoAck + c.Got + c.GotNoAck
}

// letterRows returns the counters of dead letters that apply to a kind of queue and a strategy.
// They cover the groups that this node leads.
func letterRows(kind core.QueueKind, strategy int) []metric[core.Buried] {
	if kind == core.QueueStream || (kind == core.QueueReplies && strategy != core.StrategyDisabled) {
		return nil
	}
	rows := []metric[core.Buried]{
		{"rejected", "Messages dead-lettered or dropped because a client rejected them.",
			func(b *core.Buried) uint64 { return b.Rejected }},
		{"expired", "Messages dead-lettered or dropped because they expired.", func(b *core.Buried) uint64 { return b.Expired }},
		{"maxlen", "Messages dead-lettered or dropped because their queue was full.", func(b *core.Buried) uint64 { return b.MaxLength }},
		{"delivery_limit", "Messages dead-lettered or dropped because they were delivered too often.",
			func(b *core.Buried) uint64 { return b.DeliveryLimit }},
	}
	if strategy == core.StrategyAtLeastOnce {
		rows = append(rows, metric[core.Buried]{"confirmed", "Messages dead-lettered with the at-least-once strategy that reached a queue.",
			func(b *core.Buried) uint64 { return b.Arrived }})
	}
	return rows
}

// churnRows count the objects that this node's clients create and close. Deleted queues are the
// exception: the group's leader counts them.
var churnRows = []metric[Messages]{
	{"rabbitmq_connections_opened", "Connections opened.", func(m *Messages) uint64 { return m.SessionsOpened }},
	{"rabbitmq_connections_closed", "Connections closed.", func(m *Messages) uint64 { return m.SessionsClosed }},
	{"rabbitmq_channels_opened", "Channels opened.", func(m *Messages) uint64 { return m.ChannelsOpened }},
	{"rabbitmq_channels_closed", "Channels closed.", func(m *Messages) uint64 { return m.ChannelsClosed }},
	{"rabbitmq_queues_declared", "Declarations of queues.", func(m *Messages) uint64 { return m.QueuesDeclared }},
	{"rabbitmq_queues_created", "Queues created.", func(m *Messages) uint64 { return m.QueuesCreated }},
	{"rabbitmq_queues_deleted", "Queues deleted.", func(m *Messages) uint64 { return m.QueuesDeleted }},
	{"understudy_messages_nacked", "Publishes refused to a confirming publisher.", func(m *Messages) uint64 { return m.Nacked }},
	{"understudy_messages_deduplicated", "Duplicates that exchanges and queues stopped by x-deduplication-header, in the groups that this node leads.",
		func(m *Messages) uint64 { return m.Deduplicated }},
	{"understudy_sessions_attached", "Times that a connection has created or resumed a session, named or not.", func(m *Messages) uint64 {
		return m.SessionsAttached
	}},
}

// sizes returns the histogram of the sizes of published messages.
func sizes(desc *prometheus.Desc, m *core.Counters, protocol string) prometheus.Metric {
	buckets := make(map[float64]uint64, len(core.SizeBounds))
	below := uint64(0)
	for i, bound := range core.SizeBounds {
		below += m.Sizes[i]
		buckets[float64(bound)] = below
	}
	return prometheus.MustNewConstHistogram(desc, m.Published, float64(m.PublishedBytes), buckets, protocol)
}
