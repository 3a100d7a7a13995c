package route

import (
	"math"
	"strconv"

	"github.com/understudy-mq/understudy/core/message"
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
