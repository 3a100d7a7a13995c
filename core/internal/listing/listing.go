package listing

import (
	"bytes"
	"cmp"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/counters"
)

// StreamInfo has the fields of a queue listing that only streams have.
type StreamInfo struct {
	First, Next uint64 // offsets of its oldest message, and of the one that comes next
	Since       int64  // arrival time of the oldest message, Unix ms; 0 if the stream is empty
	Segments    int
	Readers     map[uint64]int // number of consumers at each node
}

// ConsumerInfo is a consumer, for listings.
type ConsumerInfo struct {
	Vhost, Queue, Tag string
	User, Connection  string // of the consumer's session
	Node              uint64 // the node of the consumer's session, or 0
	Session           uint64
	Channel           uint16
	NoAck, Exclusive  bool
	Active            bool // false for one that waits behind a single active consumer
	Suspended         bool // it has timed out, and gets no deliveries until it settles the requeued ones
	SingleActive      bool // its queue has x-single-active-consumer
	Priority          int64
	Prefetch          uint32       // 0 is no limit
	InFlight          uint32       // unsettled deliveries
	TimeoutMillis     int64        // acknowledgement timeout
	Arguments         []byte       // the consumer's arguments, as an encoded table
	Reading           *ReadingInfo // nil unless it consumes from a stream
}

// ReadingInfo is a stream consumer's position, as its node last reported it.
type ReadingInfo struct {
	Offset uint64 // of the first message that it has not settled
	Lag    uint64 // number of messages from Offset to the end of the stream
}

// NodeInfo is a node's registration, for listings.
type NodeInfo struct {
	Node, Incarnation, Nonce, Seq uint64
	Up                            bool
	Alarms                        uint8 // the node's current resource alarms
}

// BindingInfo is a binding, for listings. Those of the default exchange are implied and not listed.
type BindingInfo struct {
	Vhost, Source, Destination string
	ToQueue                    bool // the destination is a queue, not an exchange
	Key                        string
	Arguments                  []byte // a field table, as bound

	// Position is 0 unless a copy of the binding needs it to get the same keys of a hashing exchange.
	// Hashing is then the exchange's method.
	Hashing  entry.Hashing
	Position uint64
}

// Copy returns the body of the command that makes the same binding elsewhere.
func (b BindingInfo) Copy() entry.Binding {
	return entry.Binding{
		Source: b.Source, Destination: b.Destination, Key: b.Key, Arguments: b.Arguments, Hashing: b.Hashing, Position: b.Position,
	}
}

// Compare orders bindings by source, destination and key. No two bindings of a vhost compare equal.
func (b BindingInfo) Compare(x BindingInfo) int {
	kind := func(b BindingInfo) int {
		if b.ToQueue {
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(b.Source, x.Source), cmp.Compare(b.Destination, x.Destination), cmp.Compare(b.Key, x.Key),
		cmp.Compare(kind(b), kind(x)), bytes.Compare(b.Arguments, x.Arguments))
}

// VhostInfo is a vhost, for listings.
type VhostInfo struct {
	Name, ID  string
	Queues    int
	Exchanges int // the default one included
	Consumers int
	Sessions  int
	Named     int // named sessions
	Detached  int // named sessions without a connection
	// Ready and Unacknowledged count messages.
	Ready, Unacknowledged uint64
	Delayed               int // messages that wait at x-delayed-message exchanges
	// Retained counts MQTT's retained messages, and RetainedBytes their size with topics and properties.
	Retained      int
	RetainedBytes int64
	// StoredBytes is the size of its messages in any state. A message counts once for each queue that has it.
	StoredBytes uint64
	MemoryBytes uint64 // approximate
	// MaxQueues and MaxConnections are -1 for no limit.
	MaxQueues, MaxConnections int64
	// Fragments is set if the vhost is fragmented, and Fragment is the index of this group's fragment.
	// The counts then cover only this fragment.
	Fragments entry.Fragments
	Fragment  int
	// Backlogged is set while the vhost's commands are deferred because of a work limit, and
	// TearingDown if they wait for the removal of a channel, session, queue or exchange.
	Backlogged, TearingDown bool
}

// ExchangeInfo is an exchange, for listings.
type ExchangeInfo struct {
	Vhost, Name, Type             string
	Durable, AutoDelete, Internal bool
	Arguments                     []byte // a field table, as declared
	Policy, OperatorPolicy        string // names of the effective policies, "" for none
	Counters                      counters.ExchangeCounters
	Delayed                       int           // messages that wait at an x-delayed-message exchange
	Hashing                       entry.Hashing // 0 unless it is a hashing exchange
}
