package api

// QueuePick filters, sorts and pages a listing of queues.
type QueuePick struct {
	Vhosts  []string
	Match   func(name string) bool
	Only    []string // names from QueueFilters; a queue must match all
	By      string   // the sort field, one of QueueOrders
	Reverse bool
	Max     int
}

// QueueOrders are the fields by which any number of queues can be sorted efficiently. "" sorts by
// vhost and name.
var QueueOrders = []string{
	"", "name", "vhost", "messages", "messages_ready", "messages_unacknowledged",
	"consumers", "memory", "message_bytes", "messages_details.rate",
	"message_stats.publish_details.rate", "message_stats.deliver_get_details.rate", "message_stats.ack_details.rate",
}

// The queue filters of the query parameter "only".
const (
	OnlyUnconsumed  = "unconsumed"   // messages are ready, and nobody consumes
	OnlyGrowing     = "growing"      // the queue has grown over the last 30 s, and is still growing
	OnlyDeadLetters = "dead-letters" // its next message is a dead letter
	OnlyUnackedLong = "unacked-long" // a delivery has waited for its settlement for more than a minute
)

// QueueFilters lists the valid values of the query parameter "only".
var QueueFilters = []string{OnlyUnconsumed, OnlyGrowing, OnlyDeadLetters, OnlyUnackedLong}
