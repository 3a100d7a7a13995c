package settings

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/message"
)

// The arguments that a repeated declare must match. Others are stored but not compared.
var (
	ExchangeArguments = []string{"alternate-exchange", "x-delayed-type"}
	QueueArguments    = []string{"x-expires", "x-message-ttl", ArgumentDeadExchange, "x-dead-letter-routing-key",
		ArgumentStrategy, "x-max-length", "x-max-length-bytes", "x-max-priority", "x-overflow",
		"x-queue-mode", "x-queue-version", "x-single-active-consumer", ArgumentDeliveryLimit, "x-queue-type", "x-consumer-timeout",
		"x-delayed-retry-type", "x-delayed-retry-min", "x-delayed-retry-max"}
)

// Arguments of an exchange.
const (
	ArgumentAlternate    = "alternate-exchange"
	ArgumentHashHeader   = "hash-header"
	ArgumentHashProperty = "hash-property"
)

// Difference returns how the arguments of a repeated declare differ from the old ones in keys, or "". what names
// the object.
func Difference(what string, old, wanted message.Table, keys []string) string {
	for _, key := range keys {
		a, aThere := Argument(old, key)
		b, bThere := Argument(wanted, key)
		if aThere == bThere && (!aThere || SameValue(a, b)) {
			continue
		}
		got := fmt.Sprintf("'%v'", message.Printed(b))
		have := fmt.Sprintf("'%v'", message.Printed(a))
		if !aThere || !bThere || !sameClass(a, b) {
			got, have = typed(b, bThere), typed(a, aThere)
		}
		return fmt.Sprintf("inequivalent arg '%s' for %s: received %s but current is %s", key, what, got, have)
	}
	return ""
}

// Argument looks up an argument. A missing x-queue-type defaults to "classic".
func Argument(t message.Table, key string) (any, bool) {
	value, ok := t.Get(key)
	if !ok && key == ArgumentQueueType {
		return "classic", true
	}
	return value, ok
}

func typed(value any, there bool) string {
	if !there {
		return "none"
	}
	return fmt.Sprintf("the value '%v' of type '%s'", message.Printed(value), message.TypeName(value))
}

// SameValue compares as RabbitMQ does: integers of any width by value, everything else by its
// bytes.
func SameValue(a, b any) bool {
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
