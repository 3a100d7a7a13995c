package core

import (
	"fmt"
	"math"
	"strconv"

	"github.com/understudy-mq/understudy/core/message"
)

// The arguments that a repeated declare must match. Others are stored but not compared.
var (
	exchangeArguments = []string{"alternate-exchange", "x-delayed-type"}
	queueArguments    = []string{"x-expires", "x-message-ttl", argumentDeadExchange, "x-dead-letter-routing-key",
		argumentStrategy, "x-max-length", "x-max-length-bytes", "x-max-priority", "x-overflow",
		"x-queue-mode", "x-queue-version", "x-single-active-consumer", argumentDeliveryLimit, "x-queue-type", "x-consumer-timeout",
		"x-delayed-retry-type", "x-delayed-retry-min", "x-delayed-retry-max"}
)

const (
	argumentQueueType     = "x-queue-type"
	argumentDeadExchange  = "x-dead-letter-exchange"
	argumentStrategy      = "x-dead-letter-strategy"
	argumentDeliveryLimit = "x-delivery-limit"
)

// queueTypes is a set of types that a queue may have.
type queueTypes uint8

const (
	classic queueTypes = 1 << iota
	quorum
	stream
)

func typeOf(t message.Table) queueTypes {
	switch kind, _ := t.Get(argumentQueueType); kind {
	case queueTypeQuorum:
		return quorum
	case queueTypeStream:
		return stream
	}
	return classic
}

func (of queueTypes) String() string {
	switch of {
	case quorum:
		return queueTypeQuorum
	case stream:
		return queueTypeStream
	}
	return "classic"
}

const (
	queueTypeQuorum = "quorum"
	queueTypeStream = "stream"
)

// compareArguments refuses a repeated declare if any argument in keys differs from the existing
// object's.
func compareArguments(what string, current, received []byte, keys []string) (Code, string) {
	if len(current) == 0 && len(received) == 0 {
		return CodeOK, ""
	}
	old, _ := message.ParseTable(current)
	wanted, err := message.ParseTable(received)
	if err != nil {
		return CodeSyntaxError, "malformed arguments: " + err.Error()
	}
	for _, key := range keys {
		a, aThere := argument(old, key)
		b, bThere := argument(wanted, key)
		if aThere == bThere && (!aThere || sameValue(a, b)) {
			continue
		}
		got := fmt.Sprintf("'%v'", printed(b))
		have := fmt.Sprintf("'%v'", printed(a))
		if !aThere || !bThere || !sameClass(a, b) {
			got, have = typed(b, bThere), typed(a, aThere)
		}
		return CodePreconditionFailed, fmt.Sprintf("inequivalent arg '%s' for %s: received %s but current is %s", key, what, got, have)
	}
	return CodeOK, ""
}

// argument looks up an argument. A missing x-queue-type defaults to "classic".
func argument(t message.Table, key string) (any, bool) {
	value, ok := t.Get(key)
	if !ok && key == argumentQueueType {
		return "classic", true
	}
	return value, ok
}

func typed(value any, there bool) string {
	if !there {
		return "none"
	}
	return fmt.Sprintf("the value '%v' of type '%s'", printed(value), message.TypeName(value))
}

func printed(value any) any {
	switch x := value.(type) {
	case nil:
		return "undefined"
	case []byte:
		return string(x)
	case float32:
		return printed(float64(x))
	case float64:
		if x == math.Trunc(x) && math.Abs(x) < 1e15 {
			return strconv.FormatFloat(x, 'f', 1, 64) // 10.0, as RabbitMQ prints it
		}
	}
	return value
}

// sameValue compares as RabbitMQ does: integers of any width by value, everything else by its
// bytes.
func sameValue(a, b any) bool {
	x, xIsInt := message.Integer(a)
	y, yIsInt := message.Integer(b)
	if xIsInt || yIsInt {
		return xIsInt && yIsInt && x == y
	}
	return string(message.AppendTable(nil, message.Table{{Value: a}})) == string(message.AppendTable(nil, message.Table{{Value: b}}))
}

// sameClass reports whether two values have the same type. All integer types count as one.
func sameClass(a, b any) bool {
	_, x := message.Integer(a)
	_, y := message.Integer(b)
	return (x && y) || message.TypeName(a) == message.TypeName(b)
}
