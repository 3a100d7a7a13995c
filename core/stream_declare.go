package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Arguments that streams alone have.
const (
	argumentMaxAge  = "x-max-age"
	argumentSegment = "x-stream-max-segment-size-bytes"
	argumentFilter  = "x-stream-filter-size-bytes"
	argumentInitial = "x-stream-initial-offset" // the first message's offset, so that a migrated stream keeps its offsets
)

// initialOffsetMax limits x-stream-initial-offset, because clients read offsets as signed 64-bit
// numbers.
const initialOffsetMax = 1 << 62

// streamArguments are the arguments that a repeated declare of a stream must match.
var streamArguments = []string{argumentQueueType, "x-max-length-bytes", argumentMaxAge, argumentSegment}

// target returns the apply-to value of a policy for this queue type.
func (of queueTypes) target() string {
	if of == stream {
		return "streams"
	}
	return of.String() + "_queues"
}

// streamSettings are those that streams alone have; the zero value is that of all other queues.
type streamSettings struct {
	stream       bool
	maxAge       int64 // x-max-age, in milliseconds
	streamBytes  int64 // limit on the stored size of the messages
	segmentBytes int64
}

// ofStream fills in the settings of a stream from its arguments.
func (s *settings) ofStream(t message.Table) {
	s.stream = true
	s.maxAge = none
	s.segmentBytes = segmentBytes
	s.streamBytes = s.maxBytes
	s.maxBytes = none
	if value, ok := t.Get(argumentMaxAge); ok {
		text, _ := value.(string)
		s.maxAge, _ = parseAge(text)
	}
	if value, ok := t.Get(argumentSegment); ok {
		n, _ := message.Integer(value)
		s.segmentBytes = min(max(n, 1), segmentBytesMax)
	}
}

func checkAge(value any, _ message.Table) string {
	text, ok := value.(string)
	if !ok {
		return unacceptable(value)
	}
	if _, ok := parseAge(text); !ok {
		return "invalid_max_age"
	}
	return ""
}

// streamChecks validate the stream-only arguments as RabbitMQ does.
var streamChecks = []struct {
	key   string
	check argumentCheck
}{
	{argumentMaxAge, checkAge},
	{"x-initial-cluster-size", checkExpires},
	{argumentSegment, checkNotNegative},
	{argumentFilter, checkNotNegative},
	{argumentInitial, checkNotNegative},
}

// checkNewStream refuses the declare of a new stream whose flags or arguments are invalid for a
// stream. It accepts other queue types.
func (v *vhost) checkNewStream(x *entry.QueueDeclare) (Code, string) {
	t := tableOf(x.Arguments)
	if typeOf(t) != stream {
		return CodeOK, ""
	}
	if x.Generated {
		return CodePreconditionFailed, "Cannot declare a server-named queue for type rabbit_stream_queue"
	}
	what := v.named("queue", x.Name)
	for _, property := range []struct {
		name string
		has  bool
	}{{"auto-delete", x.AutoDelete}, {"exclusive-owner", x.Exclusive}, {"non-durable", !x.Durable}} {
		if property.has {
			return CodePreconditionFailed, fmt.Sprintf("invalid property '%s' for %s", property.name, what)
		}
	}
	for _, k := range streamChecks {
		if value, ok := t.Get(k.key); ok {
			if wrong := k.check(value, t); wrong != "" {
				return CodePreconditionFailed, fmt.Sprintf("invalid arg '%s' for %s: %s", k.key, what, wrong)
			}
		}
	}
	if n, ok := argumentInteger(x.Arguments, argumentSegment); ok && n > segmentBytesMax {
		return CodePreconditionFailed, "Exceeded max value for " + argumentSegment
	}
	if n, ok := argumentInteger(x.Arguments, argumentInitial); ok && n > initialOffsetMax && v.has(feature.InitialOffsetLimit) {
		return CodePreconditionFailed,
			fmt.Sprintf("invalid arg '%s' for %s: %d is above the limit of %d, which leaves room for later offsets",
				argumentInitial, what, n, int64(initialOffsetMax))
	}
	if n, ok := argumentInteger(x.Arguments, argumentFilter); ok && (n < 16 || n > 255) {
		return CodePreconditionFailed, "Invalid value for  " + argumentFilter // RabbitMQ's text has the two spaces
	}
	return CodeOK, ""
}

// beginStream sets a new stream's first offset from x-stream-initial-offset.
func (m *Machine) beginStream(q *queue) {
	if n, ok := argumentInteger(q.Arguments, argumentInitial); ok {
		s := q.stream
		s.Next = uint64(n)
		s.Block = uint64(n)
		s.First = uint64(n)
	}
	m.touch(q.stream)
}
