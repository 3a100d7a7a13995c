package settings

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// None is a limit or a time that is not set.
const None = -1

// ExpiryMax is the longest TTL, expiry or time-out that is accepted: ten years, as RabbitMQ has it,
// in milliseconds.
const ExpiryMax = 10 * 365 * 24 * 3600 * 1000

// PriorityMax is the highest message priority, and the limit of x-max-priority.
const PriorityMax = 255

// Arguments of a queue.
const (
	ArgumentQueueType     = "x-queue-type"
	ArgumentDeadExchange  = "x-dead-letter-exchange"
	ArgumentStrategy      = "x-dead-letter-strategy"
	ArgumentDeliveryLimit = "x-delivery-limit"
)

// ArgumentNoLocal is the queue argument of a subscription that skips its own client's messages. Its
// value is the client's id as entry.AttachClient has it. An exclusive queue skips the messages of
// the connection that owns it, any other queue those of every connection with that id.
const ArgumentNoLocal = "x-no-local"

// ArgumentSingleReceiver makes a shared queue prefer the loss of a QoS 2 message to a second receiver.
const ArgumentSingleReceiver = "x-mqtt-single-receiver"

// overflow is how a full queue treats a new message (x-overflow).
type overflow uint8

// The values of x-overflow.
const (
	DropHead overflow = iota
	rejectPublish
	RejectPublishDLX // like rejectPublish, but also dead-letters the message
)

var overflowNames = []string{DropHead: "drop-head", rejectPublish: "reject-publish", RejectPublishDLX: "reject-publish-dlx"}

// Queue holds a queue's parsed arguments. Times are in milliseconds.
type Queue struct {
	streamSettings
	Groups
	Quorum         bool
	TTL            int64 // x-message-ttl
	Expires        int64 // x-expires: how long the queue may stay unused
	MaxLength      int64 // ready messages
	MaxBytes       int64 // limit on the body bytes of the ready messages
	Overflow       overflow
	DeadLetters    bool
	DeadExchange   string
	HasDeadKey     bool
	DeadKey        string
	DeadOwn        bool // the dead-letter route comes from the queue's arguments, not from a policy
	DeadAlways     bool // declared with a dead-letter exchange, so its messages have their routing data annotated
	DeadNoLoss     bool // the dead-letter strategy is at-least-once
	MaxPriority    uint8
	Ranked         bool // it has a quorum queue's priorities: see ready.Lanes
	SingleActive   bool
	Deduplicates   bool
	DeliveryLimit  int64 // x-delivery-limit
	DefaultLimit   bool  // the delivery limit is the group's default
	ConsumerExpiry int64 // acknowledgement timeout
	TimeoutAction  TimeoutAction
	Retry          retry
	RetryMin       int64
	RetryMax       int64
	NoLocal        string // ArgumentNoLocal
	SingleReceiver bool   // ArgumentSingleReceiver
}

// retry selects which requeued messages are delayed: x-delayed-retry-type.
type retry uint8

// The values of x-delayed-retry-type.
const (
	RetryNone retry = iota
	retryAll
	RetryFailed
	RetryReturned
)

var retryNames = []string{RetryNone: "disabled", retryAll: "all", RetryFailed: "failed", RetryReturned: "returned"}

// DefaultDeliveryLimit is a quorum queue's default delivery limit, unless entry.QuorumRules has set
// another.
const DefaultDeliveryLimit = 20

// OfQueue reads the arguments of a queue, which RefuseQueue has accepted.
func OfQueue(t message.Table) Queue {
	number := func(key string) int64 {
		if value, ok := t.Get(key); ok {
			if n, isInt := message.Integer(value); isInt {
				return max(n, None)
			}
		}
		return None
	}
	s := Queue{TTL: number("x-message-ttl"), Expires: number("x-expires"), MaxLength: number("x-max-length"),
		MaxBytes: number("x-max-length-bytes"), DeliveryLimit: number(ArgumentDeliveryLimit), ConsumerExpiry: number("x-consumer-timeout"),
		MaxPriority: uint8(min(max(number("x-max-priority"), 0), PriorityMax))}
	kind, _ := t.Get(ArgumentQueueType)
	s.Quorum = kind == TypeQuorum
	if _, said := t.Get(ArgumentDeliveryLimit); s.Quorum && !said {
		s.DeliveryLimit = DefaultDeliveryLimit
		s.DefaultLimit = true
	}
	how, _ := t.Get("x-overflow")
	if text, ok := how.(string); ok {
		s.Overflow = overflow(max(slices.Index(overflowNames, text), 0))
	}
	exchange, _ := t.Get(ArgumentDeadExchange)
	s.DeadExchange, s.DeadLetters = exchange.(string)
	key, _ := t.Get("x-dead-letter-routing-key")
	s.DeadKey, s.HasDeadKey = key.(string)
	strategy, _ := t.Get(ArgumentStrategy)
	s.DeadNoLoss = strategy == "at-least-once"
	which, _ := t.Get("x-delayed-retry-type")
	if text, ok := which.(string); ok {
		s.Retry = retry(max(slices.Index(retryNames, text), 0))
	}
	s.RetryMin, s.RetryMax = max(number("x-delayed-retry-min"), 0), number("x-delayed-retry-max")
	s.TimeoutAction = TimeoutActionOf(t)
	single, _ := t.Get("x-single-active-consumer")
	s.SingleActive = single == true
	s.Deduplicates = AsksForDeduplication(t) && kind != TypeStream
	s.NoLocal = t.Text(ArgumentNoLocal)
	receiver, _ := t.Get(ArgumentSingleReceiver)
	s.SingleReceiver = receiver == true
	if kind == TypeStream {
		s.ofStream(t)
	}
	return s
}

// The checks of x-overflow, x-dead-letter-strategy and x-delayed-retry-type.
var (
	CheckOverflow = OneOf("invalid_overflow", overflowNames...)
	CheckStrategy = OneOf("invalid_dlx_strategy", "at-most-once", "at-least-once")
	CheckRetry    = OneOf("invalid_delayed_retry_type", retryNames...)
)

// queueChecks lists RabbitMQ's queue arguments in the order of validation, with the queue types
// that support each. Those without a check are validated elsewhere or ignored.
var queueChecks = []struct {
	key   string
	of    Types
	check Check
}{
	{"x-expires", Classic | Quorum, CheckExpires},
	{"x-message-ttl", Classic | Quorum, CheckTime},
	{ArgumentDeadExchange, Classic | Quorum, nil}, // validated separately, before all others
	{"x-dead-letter-routing-key", Classic | Quorum, checkDeadKey},
	{ArgumentStrategy, Quorum, CheckStrategy},
	{"x-max-length", Classic | Quorum, CheckNotNegative},
	{"x-max-length-bytes", Classic | Quorum | Stream, CheckNotNegative},
	{"x-max-in-memory-length", Quorum, CheckNotNegative},
	{"x-max-in-memory-bytes", Quorum, CheckNotNegative},
	{"x-max-priority", Classic | Quorum, checkMaxPriority}, // RabbitMQ's quorum queues ignore it
	{"x-overflow", Classic | Quorum, CheckOverflow},
	{"x-queue-mode", Classic, checkMode},
	{"x-queue-version", Classic, checkVersion},
	{"x-single-active-consumer", Classic | Quorum, CheckBool},
	{"x-quorum-initial-group-size", Quorum, CheckNotNegative},
	{ArgumentDeliveryLimit, Quorum, CheckInteger},
	{"x-consumer-timeout", Classic | Quorum, CheckExpires}, // classic queues had it before RabbitMQ 4.3
	{"x-delayed-retry-type", Quorum, CheckRetry},
	{"x-delayed-retry-min", Quorum, CheckTime},
	{"x-delayed-retry-max", Quorum, CheckTime},
	{"x-consumer-disconnected-timeout", Quorum, nil},
	{"x-initial-cluster-size", Stream, nil},
	{"x-max-age", Stream, nil},
	{"x-queue-master-locator", Classic, nil},
	{"x-stream-filter-size-bytes", Stream, nil},
	{"x-stream-max-segment-size-bytes", Stream, nil},
}

// Rejects reports whether an argument is supported only by other queue types. Unknown arguments are
// not rejected.
func (of Types) Rejects(argument string) bool {
	for i := range queueChecks {
		if x := &queueChecks[i]; x.key == argument {
			return x.of&of == 0
		}
	}
	return false
}

// RefuseQueue returns why a new queue cannot have its arguments, or "". They may be of the wrong type, out of
// range, or unknown to its type of queue. what names the queue.
func RefuseQueue(what string, t message.Table, level uint64) string {
	if value, ok := t.Get(ArgumentDeadExchange); ok {
		if _, isText := value.(string); !isText {
			return fmt.Sprintf("invalid type '%s' for arg '%s' in %s",
				message.TypeName(value), ArgumentDeadExchange, what)
		}
	}
	if wrong := checkQueueType(t, level); wrong != "" {
		return fmt.Sprintf("invalid arg '%s' for %s: %s", ArgumentQueueType, what, wrong)
	}
	of := TypeOf(t)
	for i := range queueChecks {
		x := &queueChecks[i]
		value, ok := t.Get(x.key)
		if !ok || x.check == nil || (x.of&of == 0 && feature.ArgumentsByQueueType.In(level)) {
			continue
		}
		if wrong := x.check(value, t); wrong != "" {
			return fmt.Sprintf("invalid arg '%s' for %s: %s", x.key, what, wrong)
		}
	}
	for _, f := range t {
		if wrong := CheckDeduplication(f, of, level); wrong != "" {
			return fmt.Sprintf("invalid arg '%s' for %s: %s", f.Key, what, wrong)
		}
		if feature.ArgumentsByQueueType.In(level) && of.Rejects(f.Key) {
			return fmt.Sprintf("invalid arg '%s' for %s of queue type rabbit_%s_queue", f.Key, what, of)
		}
	}
	return ""
}

// checkQueueType accepts classic and quorum, which are both replicated here, and stream if the
// feature level allows it.
func checkQueueType(t message.Table, level uint64) string {
	value, ok := t.Get(ArgumentQueueType)
	allowedStream := value == TypeStream && feature.Streams.In(level)
	if !ok || value == "classic" || value == TypeQuorum || allowedStream {
		return ""
	}
	if text, isText := value.(string); isText {
		return unsupported("queue type", text)
	}
	return Unacceptable(value)
}
