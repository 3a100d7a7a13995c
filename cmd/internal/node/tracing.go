package node

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/tracing"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// openTracing creates the tracer, if tracing is configured.
func (n *Node) openTracing() (err error) {
	n.tracer, err = tracing.New(tracing.Options{
		Endpoint: n.cfg.OTLPEndpoint, Trace: n.cfg.Trace, PerSecondMax: n.cfg.TracesPerSecondMax,
		Node: n.plan.Node, Name: n.Name(), Version: n.o.Version, Logger: n.log, Step: n.metrics.Step,
	})
	n.onClose(n.closeTracing)
	n.metrics.WatchSpans(func() telemetry.Spans { return telemetry.Spans(n.tracer.Counts()) })
	return err
}

// spansMax is how long a stopping node waits for the export of its last spans.
const spansMax = 2 * time.Second

func (n *Node) closeTracing() error {
	ctx, cancel := context.WithTimeout(context.Background(), spansMax)
	defer cancel()
	return n.tracer.Stop(ctx)
}

// trace returns the broker's tracing hooks, session.Options.Trace and Published. Both are nil
// without a tracer.
func (n *Node) trace() (begin func(string, uint64, *message.Record) []byte, published func(string, *session.Event)) {
	if n.tracer == nil {
		return nil, nil
	}
	return func(vhost string, group uint64, r *message.Record) []byte {
		s := n.lookups.Sampling(n.tracer.Sampling(), vhost, group, r)
		return n.tracer.Begin(s, r)
	}, n.tracer.Published
}

// traceStreamed implements endpoint.Options.Streamed.
func (n *Node) traceStreamed(vhost, stream string, m message.Numbered) *core.Step {
	var r message.Record
	if message.ParseRecord(m.Record, &r) != nil {
		return nil
	}
	return n.tracer.Streamed(core.Step{Vhost: vhost, Queue: stream, Number: m.Offset}, &r, func() core.Sampling {
		home, _ := n.VhostHome(vhost)
		return n.lookups.Sampling(n.tracer.Sampling(), vhost, home.Group, &r)
	})
}

// reportSteps passes the steps of traced messages to the tracer. It skips entries that are applied
// before the node has registered, because they belong to an earlier process. A standby's nodes
// never register, so there the leader reports the entries that are new since its start.
func (n *Node) reportSteps(group uint64, fx *core.Effects) {
	if n.tracer == nil {
		return
	}
	told := n.groups.Registered(group)
	if r, ok := n.groups.Local(group); ok && fx.Steps[0].Kind == core.StepReplicated {
		index, _ := r.State.Applied()
		told = r.IsNew(index) && n.groups.Leads(group)
	}
	if told {
		n.tracer.Applied(fx.Steps, fx.StepsOver)
	}
}
