package telemetry

import (
	"strconv"

	"github.com/understudy-mq/understudy/core"
)

func one[T any](*T) uint64 { return 1 }

type queue = core.QueueInfo

func ofQueue(q *queue) []string { return []string{"vhost", q.Vhost, "queue", q.Name} }

func ofExchange(x *core.ExchangeInfo) []string {
	return []string{"vhost", x.Vhost, "exchange", x.Name}
}

func ofChannel(h *core.ChannelInfo) []string {
	return []string{"channel", h.Session.Connection + " (" + strconv.Itoa(int(h.Number)) + ")"}
}

// ConsumerCapacity returns 1 if a queue's consumers take its messages at once, and 0 if it has a
// backlog or no consumer. RabbitMQ reports the average of this over time.
func ConsumerCapacity(q *core.QueueInfo) uint64 {
	if q.Consumers > 0 && !q.Paused && (q.Ready == 0 || q.Stream != nil) {
		return 1
	}
	return 0
}

func unacknowledged(q *queue) uint64 { return uint64(q.Unacknowledged) }

func messages(q *queue) uint64 { return uint64(q.Ready+q.Waiting) + unacknowledged(q) }

func messageBytes(q *queue) uint64 { return q.ReadyBytes + q.UnacknowledgedBytes }

var queueLengths = []metric[queue]{
	{"queue_messages_ready", "Messages in queues that are ready for delivery.", func(q *queue) uint64 { return uint64(q.Ready) }},
	{"queue_messages_unacked", "Messages in queues that were delivered and not yet acknowledged.", unacknowledged},
	{"queue_messages", "Messages in queues, including unacknowledged ones.", messages},
}

var consumers = metric[queue]{"queue_consumers", "Consumers of queues.", func(q *queue) uint64 { return uint64(q.Consumers) }}

const helpCapacity = "1 for each queue that has consumers and no backlog."

var queueDetails = []metric[queue]{
	consumers,
	{"queue_consumer_capacity", helpCapacity, ConsumerCapacity},
	{"queue_consumer_utilisation", helpCapacity, ConsumerCapacity},
	{"queue_process_memory_bytes", "Estimated memory use of queues.", func(q *queue) uint64 { return q.MemoryBytes }},
	{"queue_messages_persistent", "Messages in queues that are stored on disk, as every message is.", messages},
	{"queue_messages_bytes", "Bytes of the messages in queues, including their properties.", messageBytes},
	{"queue_messages_persistent_bytes", "Bytes of the messages in queues that are stored on disk, as every message is.", messageBytes},
	{"queue_messages_ready_bytes", "Bytes of the ready messages in queues, including their properties.",
		func(q *queue) uint64 { return q.ReadyBytes }},
	{"queue_messages_unacked_bytes", "Bytes of the unacknowledged messages in queues, including their properties.",
		func(q *queue) uint64 { return q.UnacknowledgedBytes }},
}

var streamSegments = metric[queue]{"stream_segments",
	"Segments of streams. Retention removes one segment at a time.", func(q *queue) uint64 {
		if q.Stream == nil {
			return 0
		}
		return uint64(q.Stream.Segments)
	}}

// queueDeliveries returns the counters of a queue's deliveries. RabbitMQ has them with two
// prefixes.
func queueDeliveries(prefix string) (list []metric[queue]) {
	for _, c := range deliveryCounters {
		list = append(list, metric[queue]{prefix + c.perQueue + "_total", c.help, func(q *queue) uint64 { return c.value(&q.Counters) }})
	}
	return list
}

// queueArrivals returns the counter of the messages that entered a queue. RabbitMQ has it with two
// prefixes.
func queueArrivals(prefix string) metric[queue] {
	return metric[queue]{prefix + "messages_published_total", "Messages routed to queues.", func(q *queue) uint64 {
		return q.Counters.Published
	}}
}

type exchange = core.ExchangeInfo

// exchangePublishes returns the counters of an exchange. RabbitMQ has them with two prefixes.
func exchangePublishes(prefix string) []metric[exchange] {
	return []metric[exchange]{
		{prefix + "messages_published_total", helpPublished, func(x *exchange) uint64 { return x.Counters.In }},
		{prefix + "messages_confirmed_total", helpConfirmed, func(x *exchange) uint64 { return x.Counters.Confirmed }},
		{prefix + "messages_unroutable_returned_total", helpReturned, func(x *exchange) uint64 { return x.Counters.Returned }},
		{prefix + "messages_unroutable_dropped_total", helpDropped, func(x *exchange) uint64 { return x.Counters.Dropped }},
	}
}

var delayedMessages = metric[exchange]{"exchange_messages_delayed",
	"Messages that wait at x-delayed-message exchanges for their delay to end.",
	func(x *exchange) uint64 { return uint64(x.Delayed) }}

var channelDetails = []metric[core.ChannelInfo]{
	{"channel_consumers", "Consumers on channels.", func(h *core.ChannelInfo) uint64 { return uint64(h.Consumers) }},
	{"channel_messages_unacked", "Deliveries on channels that are not yet acknowledged.",
		func(h *core.ChannelInfo) uint64 { return uint64(h.Unacknowledged) }},
	{"channel_messages_uncommitted", "Publishes in uncommitted transactions.",
		func(h *core.ChannelInfo) uint64 { return uint64(h.PendingPublishes) }},
	{"channel_acks_uncommitted", "Acknowledgements in uncommitted transactions.",
		func(h *core.ChannelInfo) uint64 { return uint64(h.PendingSettles) }},
	{"consumer_prefetch", "Prefetch limits that channels give to each new consumer.",
		func(h *core.ChannelInfo) uint64 { return uint64(h.Prefetch) }},
	{"channel_prefetch", "Prefetch limits that all consumers of a channel share.",
		func(h *core.ChannelInfo) uint64 { return uint64(h.GlobalPrefetch) }},
}

var connectionBytes = []metric[Connection]{
	{"connection_incoming_bytes_total", "Bytes received from clients, counted for the connections that are open at a scrape.",
		func(c *Connection) uint64 { return c.Received }},
	{"connection_outgoing_bytes_total", "Bytes sent to clients, counted for the connections that are open at a scrape.",
		func(c *Connection) uint64 { return c.Sent }},
}

var connectionChannels = metric[Connection]{"connection_channels", "Open channels of client connections.",
	func(c *Connection) uint64 { return uint64(c.Channels) }}

// Some families list only the objects that they concern, which keeps a scrape of many idle queues
// small.
var (
	streams          = where((*selection).allQueues, func(q *queue) bool { return q.Stream != nil })
	filledQueues     = where((*selection).allQueues, func(q *queue) bool { return q.Counters.Published > 0 })
	readQueues       = where((*selection).allQueues, func(q *queue) bool { return deliveries(&q.Counters)+q.Counters.GotEmpty > 0 })
	usedExchanges    = where((*selection).allExchanges, func(x *exchange) bool { return x.Counters.In > 0 })
	delayedExchanges = where((*selection).allExchanges, func(x *exchange) bool { return x.Type == "x-delayed-message" })
)

// objectFamilies are the families of /metrics/per-object and /metrics/detailed. A family has an
// element for each set of objects. RabbitMQ's metrics that have no true value here are omitted.
var objectFamilies = []family{
	familyOf("queue_coarse_metrics", (*selection).allQueues, ofQueue, queueLengths...),
	familyOf("queue_metrics", (*selection).allQueues, ofQueue, queueDetails...),
	familyOf("queue_metrics", streams, ofQueue, streamSegments),
	familyOf("queue_delivery_metrics", (*selection).allQueues, ofQueue, queueDeliveries("queue_")...),
	familyOf("queue_exchange_metrics", filledQueues, ofQueue, queueArrivals("queue_exchange_")),
	familyOf("exchange_metrics", (*selection).allExchanges, ofExchange, exchangePublishes("exchange_")...),
	familyOf("exchange_metrics", delayedExchanges, ofExchange, delayedMessages),
	familyOf("channel_metrics", each(Objects.Channels), ofChannel, channelDetails...),
	familyOf("channel_exchange_metrics", usedExchanges, ofExchange, exchangePublishes("channel_")...),
	familyOf("channel_queue_metrics", readQueues, ofQueue, queueDeliveries("channel_")...),
	familyOf("channel_queue_exchange_metrics", (*selection).allQueues, func(q *queue) []string {
		return []string{"queue_vhost", q.Vhost, "queue", q.Name}
	}, queueArrivals("queue_")),
	familyOf("connection_coarse_metrics", connections, ofConnection, connectionBytes...),
	familyOf("connection_metrics", connections, ofConnection, connectionChannels),
}

// queueInfo accompanies the families that have a queue's length or consumers.
var queueInfo = familyOf("queue_info", (*selection).allQueues, func(q *queue) []string {
	return append(ofQueue(q), "queue_type", "rabbit_"+core.QueueType(q.Arguments)+"_queue", "membership", "leader")
}, metric[queue]{"queue_info", "1 for each queue that this node leads; a label gives the queue's type.", one[queue]})

func connections(s *selection) []*Connection { return appendPointers(nil, s.Connections()) }

// ofConnection returns a connection's labels. As in RabbitMQ, the label is named "channel".
func ofConnection(c *Connection) []string { return []string{"channel", c.Name} }

// consumerCount is a subset of queue_metrics, for scrapers that need only the number of consumers.
var consumerCount = familyOf("queue_consumer_count", (*selection).allQueues, ofQueue, consumers)

// clusterFamilies are the families of /metrics/detailed whose metrics start with prefixCluster.
var clusterFamilies = []family{
	familyOf("vhost_status", func(s *selection) []*string {
		return appendPointers(nil, s.vhosts)
	}, func(v *string) []string { return []string{"vhost", *v} },
		metric[string]{"vhost_status", "1 for each existing vhost.", one[string]}),
	familyOf("exchange_names", (*selection).allExchanges, func(x *core.ExchangeInfo) []string {
		return append(ofExchange(x), "type", x.Type)
	},
		metric[core.ExchangeInfo]{"exchange_name", "1 for each existing exchange.", one[core.ExchangeInfo]}),
	familyOf("exchange_bindings", boundExchanges, func(x *bound) []string { return append(ofExchange(&x.ExchangeInfo), "type", x.Type) },
		metric[bound]{"exchange_bindings", "Bindings from an exchange.", func(x *bound) uint64 { return x.bindings }}),
}

type bound struct {
	core.ExchangeInfo
	bindings uint64
}

func boundExchanges(s *selection) (all []*bound) {
	for _, vhost := range s.vhosts {
		from := map[string]uint64{}
		for _, b := range s.Bindings(vhost) {
			from[b.Source]++
		}
		for _, x := range s.Exchanges(vhost) {
			all = append(all, &bound{x, from[x.Name]})
		}
	}
	return all
}
