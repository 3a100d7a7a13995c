package settings

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/message"
)

// Check validates an argument's value. It returns RabbitMQ's error text, or "" if the value
// is valid.
type Check func(value any, t message.Table) string

func unsupported(what, value string) string {
	return fmt.Sprintf("\"unsupported %s '%s'\"", what, value)
}

func checkVersion(value any, t message.Table) string {
	if wrong := CheckNotNegative(value, t); wrong != "" {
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
		return Unacceptable(value)
	case text != "default" && text != "lazy":
		return unsupported("queue mode", text)
	}
	return ""
}

// Unacceptable returns RabbitMQ's text for a value of the wrong type.
func Unacceptable(value any) string {
	return fmt.Sprintf("{unacceptable_type,%s}", message.TypeName(value))
}

// CheckInteger accepts any integer.
func CheckInteger(value any, _ message.Table) string {
	if _, ok := message.Integer(value); !ok {
		return fmt.Sprintf("\"expected integer, got %s\"", message.TypeName(value))
	}
	return ""
}

// CheckNotNegative accepts an integer from 0 on.
func CheckNotNegative(value any, t message.Table) string {
	if wrong := CheckInteger(value, t); wrong != "" {
		return wrong
	}
	if n, _ := message.Integer(value); n < 0 {
		return fmt.Sprintf("{value_negative,%d}", n)
	}
	return ""
}

// CheckTime accepts a time in milliseconds, up to ExpiryMax.
func CheckTime(value any, t message.Table) string {
	if wrong := CheckNotNegative(value, t); wrong != "" {
		return wrong
	}
	if n, _ := message.Integer(value); n > ExpiryMax {
		return fmt.Sprintf("{value_too_large,%d}", n)
	}
	return ""
}

// CheckExpires accepts a time in milliseconds that is not 0.
func CheckExpires(value any, t message.Table) string {
	if n, ok := message.Integer(value); ok && n == 0 {
		return "{value_zero,0}"
	}
	return CheckTime(value, t)
}

func checkMaxPriority(value any, t message.Table) string {
	if wrong := CheckNotNegative(value, t); wrong != "" {
		return wrong
	}
	if n, _ := message.Integer(value); n > PriorityMax {
		return fmt.Sprintf("{max_value_exceeded,%d}", n)
	}
	return ""
}

// CheckBool accepts a boolean.
func CheckBool(value any, _ message.Table) string {
	if _, ok := value.(bool); !ok {
		return Unacceptable(value)
	}
	return ""
}

// CheckText accepts a string.
func CheckText(value any, _ message.Table) string {
	if _, ok := value.(string); !ok {
		return Unacceptable(value)
	}
	return ""
}

func checkDeadKey(value any, t message.Table) string {
	if _, ok := value.(string); !ok {
		return Unacceptable(value)
	}
	if _, ok := t.Get(ArgumentDeadExchange); !ok {
		return "routing_key_but_no_dlx_defined"
	}
	return ""
}

// OneOf returns a check that accepts only the given strings.
func OneOf(wrong string, texts ...string) Check {
	return func(value any, _ message.Table) string {
		text, ok := value.(string)
		switch {
		case !ok:
			return Unacceptable(value)
		case !slices.Contains(texts, text):
			return wrong
		}
		return ""
	}
}

// Integer is an integer among arguments; false if there is none.
func Integer(arguments []byte, key string) (int64, bool) {
	if len(arguments) == 0 {
		return 0, false
	}
	t, _ := message.ParseTable(arguments)
	value, _ := t.Get(key)
	return message.Integer(value)
}
