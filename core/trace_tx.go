package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// pendingTrace is the trace context of a publish that waits for its commit.
type pendingTrace struct {
	Trace string // entry.Publish.Trace
	Head  []byte // a record with only the fields that a span shows
}

func (x *pendingTrace) code(c *rowCoder) {
	c.str(&x.Trace)
	c.bytes(&x.Head)
}

// pendingTraceOf returns nil unless a publish in a transaction is traced.
func (m *Machine) pendingTraceOf(p *publication) *pendingTrace {
	if n := len(p.cmd.Trace); n == 0 || n > entry.TraceBytesMax || !m.has(feature.TracedTransactions) {
		return nil
	}
	all, _ := message.ParseProperties(p.record.Properties) // without valid ones, the span has no message id
	shown := message.Properties{Set: all.Set & message.PropMessageID, MessageID: all.MessageID}
	head := message.Record{
		Exchange: p.record.Exchange, RoutingKey: p.record.RoutingKey, Properties: message.AppendProperties(nil, &shown),
		BodySize: p.record.BodySize,
	}
	return &pendingTrace{Trace: string(p.cmd.Trace), Head: message.AppendRecord(nil, &head)}
}

// atCommit returns the context with which a committed message enters its queues, or nil if x is nil.
func (x *pendingTrace) atCommit(v *vhost, held bool) *tracing {
	if x == nil {
		return nil
	}
	t := &tracing{Trace: x.Trace}
	if held {
		t.Origin = v.nextDelay()
	}
	return t
}

// committed reports the outcome of a transaction's publish, unless t is nil.
func (m *Machine) committed(h *channel, p *pending, t *tracing, number uint64, queues int, cause Trouble) {
	if t != nil {
		m.tellPublished(h, t, p.Trace.Head, Step{Number: number, Queues: uint32(queues), Trouble: cause})
	}
}
