package route

import (
	"math"
	"strconv"

	"github.com/understudy-mq/understudy/core/message"
)

// HeaderDelay is how long an exchange that delays holds a message back, in milliseconds.
const HeaderDelay = "x-delay"

// Wait is what a message's headers say of its delay: an integer, a floating-point number or either
// as text. 0 is for none, and below 0 is what has been delayed already.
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
	if !(math.Abs(x) < math.MaxInt64) { // nor is what is no number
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
