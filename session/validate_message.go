package session

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
)

const (
	// propertiesBytesMax is the largest property list, headers included. AMQP 0-9-1 delivers it in
	// one frame of at most 128 KiB, of which framing, class, weight and body size take 20 bytes.
	propertiesBytesMax = 128<<10 - 20
	// expirationMax is the longest expiration in milliseconds: ten years, as in RabbitMQ.
	expirationMax = 10 * 365 * 24 * 3600 * 1000
)

// deliverable reports whether both protocols can deliver a message.
func deliverable(rec *message.Record) bool {
	return len(rec.Exchange) <= nameBytesMax && len(rec.RoutingKey) <= nameBytesMax && len(rec.Properties) <= propertiesBytesMax
}

// ValidateMessage returns an error if a protocol could not deliver the message. Session.Publish
// applies it to every message.
func ValidateMessage(rec *message.Record) *Error {
	if err := checkLength("exchange name", len(rec.Exchange), nameBytesMax); err != nil {
		return err
	}
	if err := checkLength("routing key", len(rec.RoutingKey), nameBytesMax); err != nil {
		return err
	}
	if n := len(rec.Properties); n > propertiesBytesMax {
		return invalid("properties and headers of the message have %d bytes, at most %d are allowed: move large values to the body", n, propertiesBytesMax)
	}
	return nil
}

// checkExpiration returns "" for milliseconds from 0 to expirationMax, and otherwise the fault in
// RabbitMQ's words.
func checkExpiration(text string) string {
	digits := strings.TrimPrefix(text, "-")
	rest := strings.TrimLeft(digits, "0123456789")
	switch number := text[:len(text)-len(rest)]; {
	case digits == rest:
		return "no_integer"
	case rest != "":
		return fmt.Sprintf("{leftover_string,%q}", rest)
	case strings.HasPrefix(text, "-"):
		return fmt.Sprintf("{value_negative,%s}", number)
	default:
		if n, err := strconv.ParseUint(number, 10, 64); err != nil || n > expirationMax {
			return fmt.Sprintf("{value_too_large,%s}", number)
		}
	}
	return ""
}
