package route

import (
	"math"
	"strconv"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// HeaderDelay is the header with a message's delay at a delayed exchange, in milliseconds.
const HeaderDelay = "x-delay"

// Wait returns the x-delay header, which may be an integer, a float, or either as a string. 0 means
// no delay, and a negative value that the message was already delayed.
func Wait(headers message.Table) int64 {
	value, _ := headers.Get(HeaderDelay)
	if n, ok := message.Integer(value); ok {
		return n
	}
	var x float64
	switch v := value.(type) {
	case uint64:
		x = float64(v)
	case float32:
		x = float64(v)
	case float64:
		x = v
	case message.Decimal:
		x = float64(v.Value) / math.Pow10(int(v.Scale))
	case []byte:
		x = number(string(v))
	case string:
		x = number(v)
	}
	if !(math.Abs(x) < math.MaxInt64) { // also catches NaN
		return 0
	}
	return int64(x)
}

func number(text string) float64 {
	x, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return 0
	}
	return x
}

const headerDeliveryTime = "x-opt-delivery-time"

// DeliveryTimeOf returns the time that a publisher has set, in Unix milliseconds, or 0.
func DeliveryTimeOf(r *message.Record) int64 {
	encoded := message.Header(r.Properties, headerDeliveryTime)
	if len(encoded) == 0 {
		return 0
	}
	switch value := message.Value(encoded).(type) {
	case string: // STOMP has only texts
		at, _ := strconv.ParseInt(value, 10, 64)
		return at
	case float64: // JavaScript's clients send large numbers in this form
		if value > 0 {
			return int64(min(value, 1<<62))
		}
		return 0
	case message.Timestamp:
		return max(int64(min(value, math.MaxInt64/1000))*1000, annotatedDeliveryTime(r))
	default:
		at, _ := message.Integer(value)
		return at
	}
}

// annotatedDeliveryTime returns the timestamp in the annotations of AMQP 1.0, or 0. Its copy among the
// headers has only whole seconds.
func annotatedDeliveryTime(r *message.Record) int64 {
	var h amqp10.Head
	if r.Form == message.FormAMQP091 || amqp10.ParseSections(r.Sections, &h) != nil {
		return 0
	}
	parsed, _ := amqp10.Parse(h.MessageAnnotations) // nil if there are none
	annotations, _ := parsed.(amqp10.Map)
	value, _ := annotations.Get(headerDeliveryTime)
	at, _ := value.(amqp10.Timestamp)
	return int64(at)
}
