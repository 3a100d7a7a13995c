package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/tracing"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

// openTracing creates the tracer, if tracing is configured.
func (n *Node) openTracing() (err error) {
	n.tracer, err = tracing.New(tracing.Options{
		Endpoint: n.cfg.OTLPEndpoint, Trace: n.cfg.Trace, PerSecondMax: n.cfg.TracesPerSecondMax,
		Node: n.cfg.NodeID, Name: n.Name(), Version: n.o.Version, Logger: n.log, Step: n.metrics.Step,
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
	var raised sync.Map // caches the groups that have feature.Tracing, because reading a level may block
	return func(vhost string, group uint64, r *message.Record) []byte {
		s := n.tracer.Sampling()
		if replica := n.groups.Replica(group); !replica.Current() {
			s = n.lookups.fedSampling(s, vhost, replica, r)
		} else if p := n.traces.Load(); p != nil {
			s = p.sampling(s, vhost, replica, r)
		}
		return n.tracer.Begin(s, r, func() bool {
			_, ok := raised.Load(group)
			if !ok && feature.Tracing.In(n.groups.Level(group)) {
				raised.Store(group, true)
				return true
			}
			return ok
		})
	}, n.tracer.Published
}

// tracePolicies caches the trace sampling that policies set for each destination. readTracePolicies
// replaces the cache.
type tracePolicies struct {
	vhosts []string // the vhosts that have a tracing policy
	known  sync.Map // core.Sampling by destination
}

// tracesEvery is the longest delay before a change of a tracing policy takes effect.
const tracesEvery = time.Second

// readTracePolicies finds the vhosts whose policies configure tracing, and empties the cache of
// their samplings.
func (n *Node) readTracePolicies(context.Context) error {
	if n.tracer == nil {
		return task.ErrDone
	}
	p := &tracePolicies{}
	for _, r := range n.groups.Locals()[1:] {
		r.View(func(m *core.Machine) { p.vhosts = append(p.vhosts, m.TracePolicies()...) })
	}
	if len(p.vhosts) == 0 {
		p = nil
	}
	n.traces.Store(p)
	return nil
}

// sampling returns the trace sampling for a message: that of a matching policy, or else ours, the
// node's default.
func (p *tracePolicies) sampling(ours core.Sampling, vhost string, replica *groups.Replica, r *message.Record) core.Sampling {
	if !slices.Contains(p.vhosts, vhost) {
		return ours
	}
	to := destinationOf(vhost, r)
	if s, known := p.known.Load(to); known {
		return s.(core.Sampling)
	}
	replica.View(func(m *core.Machine) {
		if s, ok := m.TracePolicy(to[0], to[1], to[2]); ok {
			ours = s
		}
	})
	p.known.Store(to, ours)
	return ours
}

// destinationOf returns the vhost, the exchange and, for the default exchange, the queue of a
// message.
func destinationOf(vhost string, r *message.Record) names {
	to := names{vhost, string(r.Exchange)}
	if to[1] == "" {
		to[2] = string(r.RoutingKey)
	}
	return to
}

// tracePolicy is the sampling that policies set for a destination.
type tracePolicy struct {
	Sampling    core.Sampling
	Set, Exists bool
}

func readTracePolicy(m *core.Machine, to names) (p tracePolicy) {
	p.Sampling, p.Set = m.TracePolicy(to[0], to[1], to[2])
	if to[1] != "" {
		_, p.Exists = m.ExchangeType(to[0], to[1])
	} else {
		_, p.Exists = m.Queue(to[0], to[2])
	}
	return p
}

// fedSampling returns the trace sampling for a message on a node that has no replica of its group.
func (l *lookups) fedSampling(ours core.Sampling, vhost string, replica *groups.Replica, r *message.Record) core.Sampling {
	if s := replica.Summary(); s == nil || !s.Traits(vhost).TracePolicies {
		return ours
	}
	p := l.tracePolicies.ask(l.groups, replica, tracePolicyQuery, destinationOf(vhost, r), func(p tracePolicy) time.Duration {
		if p.Exists {
			return withSummary
		}
		return tracesEvery
	})
	if p.Set {
		return p.Sampling
	}
	return ours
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
