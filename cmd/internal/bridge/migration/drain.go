package migration

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file empties the queues that end with a migration: the proxies, and the auto-delete halves whose
// only consumer it is.

// drainAutoDelete empties a half that the end of the route may delete, and renews a durable one.
func (r *route) drainAutoDelete() {
	if r.flow != nil && r.holdsDurableHalf() {
		at := r.flow.to.other()
		if current, err := r.countHalf(r.p.linked, at); err == nil { // the application may just have left
			r.demand.halves[at] = current
		}
	}
	to := r.demand.towards
	if to == neither || !r.abandoned(to.other()) || (r.flow != nil && r.flow.to != to) {
		return
	}
	if err := r.drain(r.p.linked); err != nil {
		r.p.o.Logger.Warn("migration leaves messages in an auto-delete queue, which its broker may delete",
			"queue", r.name, "at", r.p.ends[to.other()].Name, "reason", err)
		return
	}
	if r.flow != nil && r.holdsDurableHalf() {
		r.renewSource(r.p.linked, func(ctx context.Context) bool { return r.drain(ctx) == nil && r.flow.Flush(ctx) })
	}
}

// drainProxy empties a proxy that has no route.
func (p *pair) drainProxy(ctx context.Context, id routeID) error {
	r := newRoute(p, id)
	r.demand.towards = id.home
	defer r.close()
	return r.drain(ctx)
}

// drain forwards the messages that the source has now, for as long as the destination keeps taking them.
// Publishers cannot prolong it.
func (r *route) drain(ctx context.Context) error {
	from := r.demand.towards.other()
	forwarded, goal := r.forwarded(), math.MaxInt
	for lastProgress := time.Now(); forwarded < goal; forwarded = r.forwarded() {
		ready, _, err := r.p.at[from].probe.Count(ctx, r.names[from])
		if bridge.Missing(err) || (err == nil && ready == 0 && (r.flow == nil || !r.flow.InFlight())) {
			return nil
		}
		if err == nil {
			goal = min(goal, r.forwarded()+ready+r.demand.prefetch)
			err = r.forwardFor(ctx, probeInterval)
		}
		switch {
		case r.forwarded() > forwarded:
			lastProgress = time.Now()
		case time.Since(lastProgress) > bridge.SettleTimeout:
			return cmp.Or(err, fmt.Errorf("%s has taken none of its messages for %v", r.p.ends[from.other()].Name, bridge.SettleTimeout))
		case err != nil && !task.Sleep(ctx, probeInterval):
			return context.Cause(ctx)
		}
	}
	return nil
}

// forwardFor forwards messages for some time, and first opens the flow if necessary.
func (r *route) forwardFor(ctx context.Context, period time.Duration) error {
	if r.flow == nil {
		if err := r.open(ctx); err != nil {
			return err
		}
	}
	if err := r.pace(ctx); err != nil {
		return err
	}
	r.acknowledgeFor(ctx, period)
	return r.flow.Err()
}
