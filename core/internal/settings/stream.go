package settings

import (
	"fmt"
	"strconv"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Arguments that streams alone have.
const (
	ArgumentMaxAge  = "x-max-age"
	ArgumentSegment = "x-stream-max-segment-size-bytes"
	argumentFilter  = "x-stream-filter-size-bytes"
	ArgumentInitial = "x-stream-initial-offset" // the first message's offset, so that a migrated stream keeps its offsets
)

// initialOffsetMax limits x-stream-initial-offset, because clients read offsets as signed 64-bit
// numbers.
const initialOffsetMax = 1 << 62

// The default and the maximum size of a stream's segment, in bytes.
const (
	segmentBytes    = 500_000_000
	SegmentBytesMax = 3_000_000_000
)

// StreamArguments are the arguments that a repeated declare of a stream must match.
var StreamArguments = []string{ArgumentQueueType, "x-max-length-bytes", ArgumentMaxAge, ArgumentSegment}

// streamSettings are those that streams alone have; the zero value is that of all other queues.
type streamSettings struct {
	Stream       bool
	MaxAge       int64 // x-max-age, in milliseconds
	StreamBytes  int64 // limit on the stored size of the messages
	SegmentBytes int64
}

// ofStream fills in the settings of a stream from its arguments.
func (s *Queue) ofStream(t message.Table) {
	s.Stream = true
	s.MaxAge = None
	s.SegmentBytes = segmentBytes
	s.StreamBytes = s.MaxBytes
	s.MaxBytes = None
	if value, ok := t.Get(ArgumentMaxAge); ok {
		text, _ := value.(string)
		s.MaxAge, _ = ParseAge(text)
	}
	if value, ok := t.Get(ArgumentSegment); ok {
		n, _ := message.Integer(value)
		s.SegmentBytes = min(max(n, 1), SegmentBytesMax)
	}
}

// ageUnits are the units of an age, in milliseconds.
var ageUnits = map[string]int64{"Y": 365 * 24 * 3600e3, "M": 30 * 24 * 3600e3, "D": 24 * 3600e3, "h": 3600e3, "m": 60e3, "s": 1e3}

// ParseAge converts an age such as 7D to milliseconds, capped at a hundred years.
func ParseAge(text string) (int64, bool) {
	if text == "" {
		return 0, false
	}
	n, err := strconv.ParseUint(text[:len(text)-1], 10, 63)
	unit := ageUnits[text[len(text)-1:]]
	if err != nil || n == 0 || unit == 0 {
		return 0, false
	}
	limit := 100 * ageUnits["Y"]
	return int64(min(n, uint64(limit/unit))) * unit, true
}

// CheckAge accepts an age such as 7D.
func CheckAge(value any, _ message.Table) string {
	text, ok := value.(string)
	if !ok {
		return Unacceptable(value)
	}
	if _, ok := ParseAge(text); !ok {
		return "invalid_max_age"
	}
	return ""
}

// streamChecks validate the stream-only arguments as RabbitMQ does.
var streamChecks = []struct {
	key   string
	check Check
}{
	{ArgumentMaxAge, CheckAge},
	{"x-initial-cluster-size", CheckExpires},
	{ArgumentSegment, CheckNotNegative},
	{argumentFilter, CheckNotNegative},
	{ArgumentInitial, CheckNotNegative},
}

// RefuseStream returns why a new stream cannot have its flags or arguments, or "". It accepts other types of queue.
// what names the stream.
func RefuseStream(what string, x *entry.QueueDeclare, level uint64) string {
	t := message.TableOf(x.Arguments)
	if TypeOf(t) != Stream {
		return ""
	}
	if x.Generated {
		return "Cannot declare a server-named queue for type rabbit_stream_queue"
	}
	for _, property := range []struct {
		name string
		has  bool
	}{{"auto-delete", x.AutoDelete}, {"exclusive-owner", x.Exclusive}, {"non-durable", !x.Durable}} {
		if property.has {
			return fmt.Sprintf("invalid property '%s' for %s", property.name, what)
		}
	}
	for _, k := range streamChecks {
		if value, ok := t.Get(k.key); ok {
			if wrong := k.check(value, t); wrong != "" {
				return fmt.Sprintf("invalid arg '%s' for %s: %s", k.key, what, wrong)
			}
		}
	}
	if n, ok := Integer(x.Arguments, ArgumentSegment); ok && n > SegmentBytesMax {
		return "Exceeded max value for " + ArgumentSegment
	}
	if n, ok := Integer(x.Arguments, ArgumentInitial); ok && n > initialOffsetMax && feature.InitialOffsetLimit.In(level) {
		return fmt.Sprintf("invalid arg '%s' for %s: %d is above the limit of %d, which leaves room for later offsets",
			ArgumentInitial, what, n, int64(initialOffsetMax))
	}
	if n, ok := Integer(x.Arguments, argumentFilter); ok && (n < 16 || n > 255) {
		return "Invalid value for  " + argumentFilter // RabbitMQ's text has the two spaces
	}
	return ""
}
