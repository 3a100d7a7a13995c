package pull

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// planInterval is the longest time between two plans of which messages to pull from other
	// fragments. A new entry in the destination's group triggers a plan sooner: after consumedPause if
	// it may have freed credit for a queue with messages in another fragment, and otherwise after
	// unconsumedPause, since it may have added a consumer.
	planInterval    = 200 * time.Millisecond
	consumedPause   = time.Millisecond
	unconsumedPause = 20 * time.Millisecond
	// pausePerQueue, is the minimum pause, for each queue examined, between two decisions on which
	// messages to pull.
	pausePerQueue = 10 * time.Microsecond

	// snapshotLife is the age after which the last poll of another fragment's available messages is
	// ignored.
	snapshotLife = 3 * time.Second
	// creditLease is how long consumer credit stays reserved for a pull from a fragment that does not
	// respond.
	creditLease = time.Second
	// leftOverAfter is the time after which an unfinished transfer of messages between fragments is
	// completed, even if no new pull is needed.
	leftOverAfter = 100 * time.Millisecond
	// retryAfter is the pause after a failed transfer. Failures that last for warnAfter are logged.
	retryAfter = 500 * time.Millisecond
	warnAfter  = 30 * time.Second
)

// destination pulls messages from the other fragments into one fragment whose group this node
// leads.
type destination struct {
	*vhost
	group    uint64
	woken    task.Signal
	consumed atomic.Bool // the fragment has consumers
}

// route is the state of one fragment's pulls from one other fragment.
type route struct {
	*origin
	running   *transfer
	result    chan error // receives the running transfer's result; its capacity is 1
	notBefore time.Time  // snapshots from before this time are out of date
	failingAt time.Time  // the first of the consecutive failures since the last warning

	// offers is the number of batches that the sending fragment had offered when messages were last
	// seen in transit, and offersAt is when that number was first seen.
	offers   uint64
	offersAt time.Time
}

func (d *destination) serve(ctx context.Context) {
	var routes []*route
	for _, o := range d.origins {
		if o.group != d.group {
			routes = append(routes, &route{origin: o, result: make(chan error, 1)})
		}
	}
	raft := d.groups.Replica(d.group).Raft()
	for ctx.Err() == nil {
		changed := raft.Changed()
		stocked, wanted := d.pull(ctx, routes)
		if rest := time.Duration(stocked) * pausePerQueue; rest >= consumedPause {
			task.Sleep(ctx, min(rest, planInterval))
		}
		pause := unconsumedPause
		if wanted > 0 {
			pause = consumedPause
		} else if stocked == 0 {
			changed = nil
		}
		select {
		case <-changed:
			d.woken.Sleep(ctx, pause)
		case <-d.woken:
		case <-time.After(planInterval):
		case <-ctx.Done():
		}
	}
}

// pull starts the transfers that are due. It returns the number of queues that other fragments have
// messages of, and how many of those have consumers here.
func (d *destination) pull(ctx context.Context, routes []*route) (stocked, wanted int) {
	var sources []*source
	idle := map[uint64]*route{}
	coming := map[uint32]int{}
	for _, r := range routes {
		d.collect(ctx, r) // must come first, so that the demand reflects the transferred messages
		if r.running != nil {
			r.running.reserve(coming)
		} else if x := r.latest.Load(); x != nil && x.askedAt.After(r.notBefore) && time.Since(x.askedAt) < snapshotLife {
			sources = append(sources, &x.source)
			idle[r.group] = r
		}
	}
	stocks := byQueue(sources)
	demands := d.demands(slices.Collect(maps.Keys(stocks)))
	wants := plan(demands, stocks, coming)
	for _, s := range sources {
		if r := idle[s.group]; len(wants[s.group]) > 0 || r.leftOver(s, d.Fragments.Index(d.group)) {
			d.begin(ctx, r, s, wants[s.group])
		}
	}
	return len(stocks), len(demands)
}

// demands reads how many messages the consumers of some queues can take, and notes whether the
// fragment has consumers.
func (d *destination) demands(queues []string) (list []core.Demand) {
	consumed := false
	for first := true; first || (consumed && len(queues) > 0); first = false {
		page := queues[:min(len(queues), stocksPerPage)]
		queues = queues[len(page):]
		d.groups.View(d.group, func(m *core.View) { list, consumed = m.AppendDemands(list, d.VhostKey, page) })
	}
	if was := d.consumed.Swap(consumed); consumed && !was {
		for _, o := range d.origins {
			o.woken.Wake()
		}
	}
	return list
}

// reserve adds the consumer credit that a running pull will use to the counts in coming. A pull
// from an unresponsive fragment reserves nothing, so that pulls from other fragments can use the
// credit.
func (t *transfer) reserve(coming map[uint32]int) {
	if at := t.askedAt.Load(); at != nil && time.Since(*at) > creditLease {
		return
	}
	for _, w := range t.wants {
		coming[w.Destination] += int(w.Count)
	}
}

// leftOver reports whether the sending fragment has had the same batch in transit for a while: the
// batch has arrived but is not yet deleted there, or the node that pulled it has failed.
func (r *route) leftOver(s *source, destination int) bool {
	if s.InTransit[destination] == 0 {
		return false
	}
	if r.offersAt.IsZero() || r.offers != s.Offers[destination] {
		r.offers = s.Offers[destination]
		r.offersAt = time.Now()
	}
	return time.Since(r.offersAt) >= leftOverAfter
}

func (d *destination) begin(ctx context.Context, r *route, from *source, wants []entry.Want) {
	t := d.newTransfer(d.Fragment, from, d.group, wants)
	r.running = t
	d.work.Go(func() {
		r.result <- panics.Try(d.o.Logger, panics.Task, func() error { return t.run(ctx) })
		d.woken.Wake()
	})
}

// collect takes the result of the pull from one other fragment, if that has ended.
func (d *destination) collect(ctx context.Context, r *route) {
	var err error
	select {
	case err = <-r.result:
	default:
		return
	}
	now, moved := time.Now(), r.running.moved
	r.running = nil
	r.notBefore = now
	if err == nil || ctx.Err() != nil {
		if r.failingAt = (time.Time{}); moved == 0 { // pause, because an immediate retry would probably move nothing again
			r.notBefore = now.Add(firstPoll)
		}
		r.woken.Wake()
		return
	}
	d.o.Failed()
	if r.notBefore = now.Add(retryAfter); r.failingAt.IsZero() {
		r.failingAt = now
	} else if now.Sub(r.failingAt) >= warnAfter {
		r.failingAt = now
		d.o.Logger.Warn("messages cannot be pulled from another fragment; they are kept, and the pull is retried",
			"vhost", d.Name, "from_group", r.group, "to_group", d.group, "error", err)
	}
}
