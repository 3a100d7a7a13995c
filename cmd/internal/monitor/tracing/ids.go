package tracing

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
	"go.opentelemetry.io/otel/trace"

	"github.com/understudy-mq/understudy/core"
)

// Span ids are hashes, so every node can compute the id of a span that another node exports.

// span returns the span id for one event in a traced message's life, such as its publish or a
// delivery.
func span(of trace.TraceID, x *core.Step) trace.SpanID {
	if isStreamed(x) { // any number of readers can get the message
		return trace.SpanID(randomBytes(8))
	}
	switch x.Kind {
	case core.StepPublished:
		return hashed(of, x.Vhost, 0, x.Origin)
	case core.StepDeadLettered: // this step acts as the publish of the dead letter
		return hashed(of, x.Vhost, 0, x.Letter)
	case core.StepDelivered:
		return attempt(of, x, x.Attempt)
	case core.StepReplicated: // no span refers to this one, and several standbys may each export it
		return trace.SpanID(randomBytes(8))
	}
	return hashed(of, x.Vhost, 1+uint64(x.Kind), x.Origin, x.Number, uint64(x.QueueID), uint64(x.Attempt))
}

// attempt returns the span id of the message's nth delivery from a queue.
func attempt(of trace.TraceID, x *core.Step, n uint32) trace.SpanID {
	return hashed(of, x.Vhost, 1+uint64(core.StepDelivered), x.Number, uint64(x.QueueID), uint64(n))
}

// above returns the id of a step's parent span. A delivery's parent is the publish. Any other
// step's parent is the latest delivery, or the publish if there was none.
func above(of trace.TraceID, x *core.Step) trace.SpanID {
	if x.Kind == core.StepDelivered || x.Attempt == 0 {
		return hashed(of, x.Vhost, 0, x.Origin)
	}
	return attempt(of, x, x.Attempt)
}

func hashed(of trace.TraceID, vhost string, what ...uint64) (id trace.SpanID) {
	b := append(make([]byte, 0, 128), of[:]...)
	for _, n := range what {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	binary.BigEndian.PutUint64(id[:], xxhash.Sum64(append(b, vhost...)))
	if !id.IsValid() {
		id[0] = 1
	}
	return id
}
