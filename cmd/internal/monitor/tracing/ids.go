package tracing

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
	"go.opentelemetry.io/otel/trace"

	"github.com/understudy-mq/understudy/core"
)

// The ids of spans are hashes, so that every node can name those that another one has made, or
// should have.

// span is the id of the span that a step is.
func span(of trace.TraceID, x *core.Step) trace.SpanID {
	switch x.Kind {
	case core.StepPublished:
		return hashed(of, x.Vhost, 0, x.Origin)
	case core.StepDeadLettered: // it is the publish of the new message
		return hashed(of, x.Vhost, 0, x.Letter)
	case core.StepDelivered:
		return attempt(of, x, x.Attempt)
	case core.StepReplicated: // nobody names it, and there may be several standbys
		return trace.SpanID(randomBytes(8))
	}
	return hashed(of, x.Vhost, 1+uint64(x.Kind), x.Origin, x.Number, uint64(x.QueueID), uint64(x.Attempt))
}

// attempt is the id of a delivery of the message by the same queue.
func attempt(of trace.TraceID, x *core.Step, n uint32) trace.SpanID {
	return hashed(of, x.Vhost, 1+uint64(core.StepDelivered), x.Number, uint64(x.QueueID), uint64(n))
}

// above is the id of a step's parent: a delivery's is the publish; all else is about the newest
// attempt, if there was one.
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
