package rates

import "github.com/understudy-mq/understudy/core"

// Count is the current value of a named counter or gauge.
type Count struct {
	Name  string
	Value uint64
	Gauge bool
}

// ExchangeCounts returns the counters of an exchange.
func ExchangeCounts(c *core.ExchangeCounters) []Count {
	return []Count{{Name: "publish_in", Value: c.In}, {Name: "publish_out", Value: c.Out}}
}

// ConnectionCounts returns the counters of a client connection.
func ConnectionCounts(published, delivered uint64) []Count {
	return []Count{{Name: "publish", Value: published}, {Name: "deliver_get", Value: delivered}}
}

// QueueCounts returns the traffic counters of a queue.
func QueueCounts(c *core.QueueCounters) [9]Count { // an array avoids an allocation for each queue
	return [...]Count{
		{Name: "publish", Value: c.Published}, {Name: "deliver", Value: c.Delivered}, {Name: "deliver_no_ack", Value: c.DeliveredNoAck},
		{Name: "get", Value: c.Got}, {Name: "get_no_ack", Value: c.GotNoAck}, {Name: "get_empty", Value: c.GotEmpty},
		{Name: "deliver_get", Value: c.Delivered + c.DeliveredNoAck + c.Got + c.GotNoAck},
		{Name: "redeliver", Value: c.Redelivered}, {Name: "ack", Value: c.Acknowledged},
	}
}

// VhostCounts returns the traffic counters of a vhost.
func VhostCounts(c *core.Counters) []Count {
	queue := core.QueueCounters{
		Published: c.Published, Delivered: c.Delivered, DeliveredNoAck: c.DeliveredNoAck, Redelivered: c.Redelivered, Got: c.Got,
		GotNoAck: c.GotNoAck, GotEmpty: c.GotEmpty, Acknowledged: c.Acknowledged,
	}
	counts := QueueCounts(&queue)
	return append(counts[:], Count{Name: "confirm", Value: c.Confirmed}, Count{Name: "return_unroutable", Value: c.Returned},
		Count{Name: "drop_unroutable", Value: c.Dropped})
}

// TotalCounts returns the message totals of a queue or vhost.
func TotalCounts(ready, unacknowledged uint64) []Count {
	return []Count{
		{Name: "messages", Value: ready + unacknowledged, Gauge: true}, {Name: "messages_ready", Value: ready, Gauge: true},
		{Name: "messages_unacknowledged", Value: unacknowledged, Gauge: true},
	}
}

// ChurnCounts returns a vhost's counters of opened and closed connections, channels and queues.
func ChurnCounts(c *core.Counters) []Count {
	return []Count{
		{Name: "channel_created", Value: c.ChannelsOpened}, {Name: "channel_closed", Value: c.ChannelsClosed},
		{Name: "connection_created", Value: c.SessionsOpened}, {Name: "connection_closed", Value: c.SessionsClosed},
		{Name: "queue_declared", Value: c.QueuesDeclared}, {Name: "queue_created", Value: c.QueuesCreated},
		{Name: "queue_deleted", Value: c.QueuesDeleted},
	}
}

// A vhost's sample is a list of values. These are the indexes at which its message totals
// (TotalCounts) and its traffic counters (VhostCounts) end.
const (
	AfterTotals = 3
	AfterVhost  = AfterTotals + 12
)
