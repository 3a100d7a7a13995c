package lookups

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/task"
)

var tracePolicyQuery = groups.NewQuery("trace-policy", readTracePolicy)

// tracesEvery is the longest delay before a change of a tracing policy takes effect.
const tracesEvery = time.Second

// Sampling returns the trace sampling for a message: that of a matching policy, or else ours, the
// node's default.
func (s *Service) Sampling(ours core.Sampling, vhost string, group uint64, r *message.Record) core.Sampling {
	replica := s.groups.Replica(group)
	if !replica.Current() {
		return s.fedSampling(ours, vhost, replica, r)
	}
	if p := s.traces.Load(); p != nil {
		return p.sampling(ours, vhost, replica, r)
	}
	return ours
}

// tracePolicies caches the trace sampling that policies set for each destination. TraceTask
// replaces the cache.
type tracePolicies struct {
	vhosts []string // the vhosts that have a tracing policy
	known  sync.Map // core.Sampling by destination
}

// TraceTask returns the task that makes Sampling follow the policies of the local replicas.
func (s *Service) TraceTask() task.Task {
	return task.Task{Name: "trace policies", Interval: tracesEvery, On: s.groups.Changes(), Step: s.readTracePolicies}
}

// readTracePolicies finds the vhosts whose policies configure tracing, and empties the cache of
// their samplings.
func (s *Service) readTracePolicies(context.Context) error {
	p := &tracePolicies{}
	for _, r := range s.groups.Locals()[1:] {
		r.View(func(m *core.View) { p.vhosts = append(p.vhosts, m.TracePolicies()...) })
	}
	if len(p.vhosts) == 0 {
		p = nil
	}
	s.traces.Store(p)
	return nil
}

// sampling returns the trace sampling for a message on a node that has a replica of its group.
func (p *tracePolicies) sampling(ours core.Sampling, vhost string, replica *groups.Replica, r *message.Record) core.Sampling {
	if !slices.Contains(p.vhosts, vhost) {
		return ours
	}
	to := destinationOf(vhost, r)
	if cached, known := p.known.Load(to); known {
		return cached.(core.Sampling)
	}
	replica.View(func(m *core.View) {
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

func readTracePolicy(m *core.View, to names) (p tracePolicy) {
	p.Sampling, p.Set = m.TracePolicy(to[0], to[1], to[2])
	if to[1] != "" {
		_, p.Exists = m.ExchangeType(to[0], to[1])
	} else {
		_, p.Exists = m.Queue(to[0], to[2])
	}
	return p
}

// fedSampling returns the trace sampling for a message on a node that has no replica of its group.
func (s *Service) fedSampling(ours core.Sampling, vhost string, replica *groups.Replica, r *message.Record) core.Sampling {
	if summary := replica.Summary(); summary == nil || !summary.Traits(vhost).TracePolicies {
		return ours
	}
	p := s.tracePolicies.ask(s.groups, replica, tracePolicyQuery, destinationOf(vhost, r), func(p tracePolicy) time.Duration {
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
