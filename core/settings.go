package core

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// none is a limit or a time that is not set.
const none = -1

// expiryMax is the longest TTL, expiry or time-out that is accepted: ten years, as RabbitMQ has it,
// in milliseconds.
const expiryMax = 10 * 365 * 24 * 3600 * 1000

// priorityMax is the highest message priority, and the limit of x-max-priority.
const priorityMax = 255

// overflow is how a full queue treats a new message (x-overflow).
type overflow uint8

const (
	dropHead overflow = iota
	rejectPublish
	rejectPublishDLX // like rejectPublish, but also dead-letters the message
)

var overflowNames = []string{dropHead: "drop-head", rejectPublish: "reject-publish", rejectPublishDLX: "reject-publish-dlx"}

// settings holds a queue's parsed arguments. Times are in milliseconds.
type settings struct {
	streamSettings
	groupSettings
	quorum         bool
	ttl            int64 // x-message-ttl
	expires        int64 // x-expires: how long the queue may stay unused
	maxLength      int64 // ready messages
	maxBytes       int64 // limit on the body bytes of the ready messages
	overflow       overflow
	deadLetters    bool
	deadExchange   string
	hasDeadKey     bool
	deadKey        string
	deadOwn        bool // the dead-letter route comes from the queue's arguments, not from a policy
	deadAlways     bool // declared with a dead-letter exchange, so its messages have their routing data annotated
	deadNoLoss     bool // the dead-letter strategy is at-least-once
	maxPriority    uint8
	ranked         bool // it has a quorum queue's priorities: see queue_lanes.go
	singleActive   bool
	deduplicates   bool
	deliveryLimit  int64 // see queue.deliveryLimit
	defaultLimit   bool  // the delivery limit is the group's default
	consumerExpiry int64 // acknowledgement timeout
	timeoutAction  timeoutAction
	retry          retry
	retryMin       int64
	retryMax       int64
	noLocal        string // ArgumentNoLocal
	singleReceiver bool   // argumentSingleReceiver
}

// retry selects which requeued messages are delayed: x-delayed-retry-type.
type retry uint8

const (
	retryNone retry = iota
	retryAll
	retryFailed
	retryReturned
)

var retryNames = []string{retryNone: "disabled", retryAll: "all", retryFailed: "failed", retryReturned: "returned"}

// DefaultDeliveryLimit is a quorum queue's default delivery limit, unless entry.QuorumRules has set
// another.
const DefaultDeliveryLimit = 20

// settingsOf reads arguments that checkQueueArguments has passed.
func settingsOf(t message.Table) settings {
	number := func(key string) int64 {
		if value, ok := t.Get(key); ok {
			if n, isInt := message.Integer(value); isInt {
				return max(n, none)
			}
		}
		return none
	}
	s := settings{ttl: number("x-message-ttl"), expires: number("x-expires"), maxLength: number("x-max-length"),
		maxBytes: number("x-max-length-bytes"), deliveryLimit: number(argumentDeliveryLimit), consumerExpiry: number("x-consumer-timeout"),
		maxPriority: uint8(min(max(number("x-max-priority"), 0), priorityMax))}
	kind, _ := t.Get(argumentQueueType)
	s.quorum = kind == queueTypeQuorum
	if _, said := t.Get(argumentDeliveryLimit); s.quorum && !said {
		s.deliveryLimit = DefaultDeliveryLimit
		s.defaultLimit = true
	}
	how, _ := t.Get("x-overflow")
	if text, ok := how.(string); ok {
		s.overflow = overflow(max(slices.Index(overflowNames, text), 0))
	}
	exchange, _ := t.Get(argumentDeadExchange)
	s.deadExchange, s.deadLetters = exchange.(string)
	key, _ := t.Get("x-dead-letter-routing-key")
	s.deadKey, s.hasDeadKey = key.(string)
	strategy, _ := t.Get(argumentStrategy)
	s.deadNoLoss = strategy == "at-least-once"
	which, _ := t.Get("x-delayed-retry-type")
	if text, ok := which.(string); ok {
		s.retry = retry(max(slices.Index(retryNames, text), 0))
	}
	s.retryMin, s.retryMax = max(number("x-delayed-retry-min"), 0), number("x-delayed-retry-max")
	s.timeoutAction = timeoutActionOf(t)
	single, _ := t.Get("x-single-active-consumer")
	s.singleActive = single == true
	s.deduplicates = asksForDeduplication(t) && kind != queueTypeStream
	s.noLocal = text(t, ArgumentNoLocal)
	receiver, _ := t.Get(argumentSingleReceiver)
	s.singleReceiver = receiver == true
	if kind == queueTypeStream {
		s.ofStream(t)
	}
	return s
}

// argumentCheck validates an argument's value. It returns RabbitMQ's error text, or "" if the value
// is valid.
type argumentCheck func(value any, t message.Table) string

var (
	checkStrategy = oneOf("invalid_dlx_strategy", "at-most-once", "at-least-once")
	checkRetry    = oneOf("invalid_delayed_retry_type", retryNames...)
)

// queueChecks lists RabbitMQ's queue arguments in the order of validation, with the queue types
// that support each. Those without a check are validated elsewhere or ignored.
var queueChecks = []struct {
	key   string
	of    queueTypes
	check argumentCheck
}{
	{"x-expires", classic | quorum, checkExpires},
	{"x-message-ttl", classic | quorum, checkTime},
	{argumentDeadExchange, classic | quorum, nil}, // validated separately, before all others
	{"x-dead-letter-routing-key", classic | quorum, checkDeadKey},
	{argumentStrategy, quorum, checkStrategy},
	{"x-max-length", classic | quorum, checkNotNegative},
	{"x-max-length-bytes", classic | quorum | stream, checkNotNegative},
	{"x-max-in-memory-length", quorum, checkNotNegative},
	{"x-max-in-memory-bytes", quorum, checkNotNegative},
	{"x-max-priority", classic | quorum, checkMaxPriority}, // RabbitMQ's quorum queues ignore it
	{"x-overflow", classic | quorum, oneOf("invalid_overflow", overflowNames...)},
	{"x-queue-mode", classic, checkMode},
	{"x-queue-version", classic, checkVersion},
	{"x-single-active-consumer", classic | quorum, checkBool},
	{"x-quorum-initial-group-size", quorum, checkNotNegative},
	{argumentDeliveryLimit, quorum, checkInteger},
	{"x-consumer-timeout", classic | quorum, checkExpires}, // classic queues had it before RabbitMQ 4.3
	{"x-delayed-retry-type", quorum, checkRetry},
	{"x-delayed-retry-min", quorum, checkTime},
	{"x-delayed-retry-max", quorum, checkTime},
	{"x-consumer-disconnected-timeout", quorum, nil},
	{"x-initial-cluster-size", stream, nil},
	{"x-max-age", stream, nil},
	{"x-queue-master-locator", classic, nil},
	{"x-stream-filter-size-bytes", stream, nil},
	{"x-stream-max-segment-size-bytes", stream, nil},
}

// rejects reports whether an argument is supported only by other queue types. Unknown arguments are
// not rejected.
func (of queueTypes) rejects(argument string) bool {
	for i := range queueChecks {
		if x := &queueChecks[i]; x.key == argument {
			return x.of&of == 0
		}
	}
	return false
}

// SplitArgumentsAt returns a queue's arguments without those that its type does not support, and the
// names of the removed ones. A declare with them is refused at the feature level, but definitions
// from other versions may contain them.
func SplitArgumentsAt(level uint64, arguments []byte) (known []byte, unsupported []string) {
	t := tableOf(arguments)
	of := typeOf(t)
	rejected := func(f message.Field) bool { return of.rejects(f.Key) || checkDeduplication(f, of, level) != "" }
	rest := slices.DeleteFunc(slices.Clone(t), rejected)
	if len(rest) == len(t) {
		return arguments, nil
	}
	for _, f := range t {
		if rejected(f) {
			unsupported = append(unsupported, f.Key)
		}
	}
	return message.AppendTable(nil, rest), unsupported
}

// checkQueueArguments refuses arguments of a new queue that are malformed, of the wrong type or out
// of range, or that its type lacks.
func (v *vhost) checkQueueArguments(name string, arguments []byte) (Code, string) {
	t, err := message.ParseTable(arguments)
	if err != nil {
		return CodeSyntaxError, "malformed arguments: " + err.Error()
	}
	what := v.named("queue", name)
	if value, ok := t.Get(argumentDeadExchange); ok {
		if _, isText := value.(string); !isText {
			return CodePreconditionFailed, fmt.Sprintf("invalid type '%s' for arg '%s' in %s",
				message.TypeName(value), argumentDeadExchange, what)
		}
	}
	if code, text := v.checkQueueType(name, t); code != CodeOK {
		return code, text
	}
	of := typeOf(t)
	for i := range queueChecks {
		x := &queueChecks[i]
		value, ok := t.Get(x.key)
		if !ok || x.check == nil || (x.of&of == 0 && v.has(feature.ArgumentsByQueueType)) {
			continue
		}
		if wrong := x.check(value, t); wrong != "" {
			return CodePreconditionFailed, fmt.Sprintf("invalid arg '%s' for %s: %s", x.key, what, wrong)
		}
	}
	for _, f := range t {
		if wrong := checkDeduplication(f, of, v.header.Level); wrong != "" {
			return CodePreconditionFailed, fmt.Sprintf("invalid arg '%s' for %s: %s", f.Key, what, wrong)
		}
		if v.has(feature.ArgumentsByQueueType) && of.rejects(f.Key) {
			return CodePreconditionFailed, fmt.Sprintf("invalid arg '%s' for %s of queue type rabbit_%s_queue", f.Key, what, of)
		}
	}
	return CodeOK, ""
}

// checkQueueType accepts classic and quorum, which are both replicated here, and stream if the
// feature level allows it.
func (v *vhost) checkQueueType(name string, t message.Table) (Code, string) {
	value, ok := t.Get(argumentQueueType)
	allowedStream := value == queueTypeStream && v.has(feature.Streams)
	if !ok || value == "classic" || value == queueTypeQuorum || allowedStream {
		return CodeOK, ""
	}
	wrong := unacceptable(value)
	if text, isText := value.(string); isText {
		wrong = unsupported("queue type", text)
	}
	return CodePreconditionFailed, fmt.Sprintf("invalid arg '%s' for %s: %s", argumentQueueType, v.named("queue", name), wrong)
}

func unsupported(what, value string) string {
	return fmt.Sprintf("\"unsupported %s '%s'\"", what, value)
}

func checkVersion(value any, t message.Table) string {
	if wrong := checkNotNegative(value, t); wrong != "" {
		return wrong
	}
	if n, _ := message.Integer(value); n != 1 && n != 2 {
		return unsupported("queue version", fmt.Sprint(n))
	}
	return ""
}

func checkMode(value any, _ message.Table) string {
	text, ok := value.(string)
	switch {
	case !ok:
		return unacceptable(value)
	case text != "default" && text != "lazy":
		return unsupported("queue mode", text)
	}
	return ""
}

func unacceptable(value any) string {
	return fmt.Sprintf("{unacceptable_type,%s}", message.TypeName(value))
}

func checkInteger(value any, _ message.Table) string {
	if _, ok := message.Integer(value); !ok {
		return fmt.Sprintf("\"expected integer, got %s\"", message.TypeName(value))
	}
	return ""
}

func checkNotNegative(value any, t message.Table) string {
	if wrong := checkInteger(value, t); wrong != "" {
		return wrong
	}
	if n, _ := message.Integer(value); n < 0 {
		return fmt.Sprintf("{value_negative,%d}", n)
	}
	return ""
}

func checkTime(value any, t message.Table) string {
	if wrong := checkNotNegative(value, t); wrong != "" {
		return wrong
	}
	if n, _ := message.Integer(value); n > expiryMax {
		return fmt.Sprintf("{value_too_large,%d}", n)
	}
	return ""
}

func checkExpires(value any, t message.Table) string {
	if n, ok := message.Integer(value); ok && n == 0 {
		return "{value_zero,0}"
	}
	return checkTime(value, t)
}

func checkMaxPriority(value any, t message.Table) string {
	if wrong := checkNotNegative(value, t); wrong != "" {
		return wrong
	}
	if n, _ := message.Integer(value); n > priorityMax {
		return fmt.Sprintf("{max_value_exceeded,%d}", n)
	}
	return ""
}

func checkBool(value any, _ message.Table) string {
	if _, ok := value.(bool); !ok {
		return unacceptable(value)
	}
	return ""
}

func checkDeadKey(value any, t message.Table) string {
	if _, ok := value.(string); !ok {
		return unacceptable(value)
	}
	if _, ok := t.Get(argumentDeadExchange); !ok {
		return "routing_key_but_no_dlx_defined"
	}
	return ""
}

// Arguments of basic.consume.
const (
	argumentPriority = "x-priority"
	argumentTimeout  = "x-consumer-timeout"

	// ArgumentPresettled is 1 for a link whose client settles nothing. Its sidecar acknowledges each delivery that it has sent.
	ArgumentPresettled = "x-presettled"
)

// checkConsumer validates the arguments of a new consumer.
func checkConsumer(q *queue, arguments []byte) (Code, string) {
	t, err := message.ParseTable(arguments)
	if err != nil {
		return CodeSyntaxError, "malformed arguments: " + err.Error()
	}
	for _, x := range [...]struct {
		key   string
		check argumentCheck
	}{{argumentPriority, checkInteger}, {argumentTimeout, checkExpires}} {
		if value, ok := t.Get(x.key); ok {
			if wrong := x.check(value, t); wrong != "" {
				return CodePreconditionFailed, fmt.Sprintf("invalid arg '%s' for %s: %s", x.key, q.vhost.named("queue", q.Name), wrong)
			}
		}
	}
	return CodeOK, ""
}

// argumentInteger is an integer among arguments; false if there is none.
func argumentInteger(arguments []byte, key string) (int64, bool) {
	if len(arguments) == 0 {
		return 0, false
	}
	t, _ := message.ParseTable(arguments)
	value, _ := t.Get(key)
	return message.Integer(value)
}

// oneOf returns a check that accepts only the given strings.
func oneOf(wrong string, texts ...string) argumentCheck {
	return func(value any, _ message.Table) string {
		text, ok := value.(string)
		switch {
		case !ok:
			return unacceptable(value)
		case !slices.Contains(texts, text):
			return wrong
		}
		return ""
	}
}

// QueueType is the type of a queue with such arguments: "classic", "quorum" or "stream".
func QueueType(arguments []byte) string { return typeOf(tableOf(arguments)).String() }
