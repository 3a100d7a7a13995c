package migration

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

// This file decides when the half of an auto-delete queue ends, if only a route reads it.

// abandoned reports whether a half is auto-delete, and has no application's consumer.
func (r *route) abandoned(at side) bool {
	return r.autoDelete[at] && r.demand.halves[at].exists && r.demand.halves[at].consumers == 0
}

// keepsAlive reports whether the route is the last consumer of an auto-delete queue.
func (r *route) keepsAlive() bool { return r.abandoned(r.flow.to.other()) }

// mustSpare reports whether the flow's source has to outlast an interruption, although it is auto-delete.
func (r *route) mustSpare() bool { return r.keepsAlive() && r.durable[r.flow.to.other()] }

// deleteIfEnded deletes a spared half after its subscription has ended at the other broker. It also checks the
// listing, because RabbitMQ cannot count a queue whose node is down.
func (r *route) deleteIfEnded(ctx context.Context, at side) {
	s := r.p.last.Load()
	ended := s.err == nil && s.at[at.other()].queues[r.name] == nil && !r.demand.halves[at.other()].exists
	if !ended || !r.abandoned(at) || !r.durable[at] {
		return
	}
	r.p.deleteUnused(ctx, at, r.name, true)
}

// mayEndSource reports whether the source's messages are all forwarded, and no publisher has lately named it through
// the default exchange. No proxy can stand in for that binding.
func (r *route) mayEndSource(ctx context.Context) bool {
	at := r.flow.to.other()
	named := func() bool { return time.Since(time.Unix(0, r.namedAt.Load())) < idleAfter }
	if named() {
		text := fmt.Sprintf("%s will delete auto-delete queue '%s' if the migration is interrupted: move or pause its publishers there",
			r.p.ends[at].Name, r.name)
		r.p.notes.add(text, text)
		return false
	}
	ready, _, err := r.p.at[at].probe.Count(ctx, r.name)
	return err == nil && ready == 0 && r.flow.Obstacle() == "" && r.flow.Flush(ctx) && !named()
}

// renewSource replaces an empty half whose last consumer is the route, because the application has left. The new
// half has never had a consumer, so it outlasts an interruption. A proxy stands in for it meanwhile. emptied
// reports whether the messages that the half had before the proxy was bound are forwarded.
func (r *route) renewSource(ctx context.Context, emptied func(context.Context) bool) {
	p, at, id := r.p, r.flow.to.other(), routeID{r.name, r.flow.to}
	s := p.last.Load()
	if s.err != nil { // the half's bindings are unknown
		return
	}
	if _, busy := p.standIns.LoadOrStore(id, true); busy {
		return
	}
	defer p.standIns.Delete(id)
	copies := slices.Clone(s.at[at].byQueue[r.name])
	for i := range copies {
		copies[i].Destination = p.prefix + r.name
	}
	fails := func(b binding) bool { return !p.declareBinding(ctx, at, b) }
	if s.at[at].half(r.name) == nil || !p.declareProxy(ctx, id, true) || slices.ContainsFunc(copies, fails) {
		return
	}
	if !emptied(ctx) {
		return
	}
	r.closeFlow()
	if r.restoreHalf(s, at) {
		p.retire(ctx, id, copies)
	}
}

// close ends the flow. If that deletes a durable half of a queue that the other broker still has, close declares
// the half again, because its broker would confirm and drop the queue's messages.
func (r *route) close() {
	if r.flow == nil {
		return
	}
	s, at := r.p.last.Load(), r.flow.to.other()
	endangered := r.holdsDurableHalf()
	r.closeFlow()
	if !endangered {
		return
	}
	ctx, cancel := r.p.parting()
	defer cancel()
	if _, _, err := r.p.at[at].probe.Count(ctx, r.name); bridge.Missing(err) {
		r.restoreHalf(s, at)
	}
}

// holdsDurableHalf reports whether the route is a consumer of a durable auto-delete half that must not end.
func (r *route) holdsDurableHalf() bool {
	at := r.flow.to.other()
	return r.autoDelete[at] && r.durable[at] && !r.flow.Sparing() && r.demand.halves[r.flow.to].exists
}

// restoreHalf declares a half with its bindings as a survey has listed them, even if the pair is ending.
func (r *route) restoreHalf(s *survey, at side) bool {
	ctx := context.WithoutCancel(r.p.ctx) // each request has its own timeout, however many bindings there are
	fails := func(b binding) bool {
		if x := s.at[at].exchanges[b.Source]; x != nil && x.AutoDelete { // it may have ended with the half's binding
			r.p.declareExchange(ctx, at, x)
		}
		return !r.p.declareBinding(ctx, at, b)
	}
	q := s.at[at].half(r.name)
	return q != nil && r.p.declareHalf(ctx, at, q) && !slices.ContainsFunc(s.at[at].byQueue[r.name], fails)
}

// retireStandIn empties and deletes the proxy that an interrupted renewSource has left.
func (p *pair) retireStandIn(s *survey, id routeID) {
	if !s.hasBothHalves(id.name) {
		return
	}
	if _, busy := p.standIns.LoadOrStore(id, true); busy {
		return
	}
	bindings := s.at[id.home.other()].byQueue[p.prefix+id.name]
	p.spawn(func() {
		defer p.standIns.Delete(id)
		p.retire(p.ctx, id, bindings)
	})
}
