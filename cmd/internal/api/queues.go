package api

// QueuePick says which queues are wanted, in what order, and how many.
type QueuePick struct {
	Vhosts  []string
	Match   func(name string) bool
	Only    []string // of QueueFilters; all have to hold
	By      string   // of QueueOrders
	Reverse bool
	Max     int
}

// QueueOrders are the fields of a queue's row that queues are sorted by quickly however many there
// are; "" is by vhost and name.
var QueueOrders = []string{
	"", "name", "vhost", "messages", "messages_ready", "messages_unacknowledged",
	"consumers", "memory", "message_bytes", "messages_details.rate",
	"message_stats.publish_details.rate", "message_stats.deliver_get_details.rate", "message_stats.ack_details.rate",
}

// What ?only= keeps of queues.
const (
	OnlyUnconsumed  = "unconsumed"   // messages are ready, and nobody consumes
	OnlyGrowing     = "growing"      // it has grown over the last half minute, and still does
	OnlyDeadLetters = "dead-letters" // its next message is a dead letter
	OnlyUnackedLong = "unacked-long" // a delivery has waited for its settlement for more than a minute
)

// QueueFilters are all of them.
var QueueFilters = []string{OnlyUnconsumed, OnlyGrowing, OnlyDeadLetters, OnlyUnackedLong}
