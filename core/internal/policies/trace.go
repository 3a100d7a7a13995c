package policies

import (
	"strconv"

	"github.com/understudy-mq/understudy/core/message"
)

// KeyTrace is the policy key that sets the trace sampling for publishes to an exchange, directly
// to a queue, or in a vhost. It overrides the nodes' setting.
const KeyTrace = "trace"

// Sampling says which messages are traced.
type Sampling struct {
	Off   bool
	Share float64 // fraction to trace of the messages without a trace context; others follow their sampled flag
}

// ParseSampling parses "follow", "off", or a fraction such as 0.01.
func ParseSampling(text string) (s Sampling, ok bool) {
	switch text {
	case "follow":
		return s, true
	case "off":
		return Sampling{Off: true}, true
	}
	share, err := strconv.ParseFloat(text, 64)
	return Sampling{Share: share}, err == nil && share >= 0 && share <= 1
}

// SamplingOf parses the value of the policy key trace.
func SamplingOf(value any) (s Sampling, ok bool) {
	switch x := value.(type) {
	case string:
		return ParseSampling(x)
	case float64:
		return Sampling{Share: x}, x >= 0 && x <= 1
	}
	n, isInt := message.Integer(value)
	return Sampling{Share: float64(n)}, isInt && (n == 0 || n == 1)
}

func checkTrace(value any, _ message.Table) string {
	if _, ok := SamplingOf(value); !ok {
		return "it must be follow, off, or a sampling ratio from 0 to 1 such as 0.01"
	}
	return ""
}
