package standby

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// takeOver performs the round's switchover or failover, with the faults planned for it.
func (r *round) takeOver(ctx context.Context) error {
	if err := r.lose(); err != nil {
		return err
	}
	r.fences.watch(ctx, r.Source.Members())
	promote := func(ctx context.Context, n *harness.Node) (harness.Promotion, error) {
		return n.Promote(ctx, "promote")
	}
	switch {
	case r.plan.end != "":
	case r.plan.upset.name == "force":
		r.forces(ctx)
	default:
		promote = func(ctx context.Context, n *harness.Node) (harness.Promotion, error) {
			return n.Switchover(ctx, r.plan.drain)
		}
		if r.plan.upset.name == "give-up" {
			if err := r.givesUp(ctx); err != nil {
				return err
			}
		}
	}
	r.ahead.Store(false)
	asked := time.Now()
	if r.forced {
		r.lost = asked
	}
	if r.splits() {
		r.back = asked
		r.pin(false) // add clients at the standby; the others stay at the primary
	}
	if err := r.ask(ctx, promote); err != nil {
		return err
	}
	return harness.Await(harness.Timeout, func(context.Context) error {
		if !r.h.confirmedSince(asked) {
			return errors.New("the promoted cluster has confirmed nothing yet")
		}
		r.res.took = time.Since(asked)
		return nil
	})
}

// splits reports whether the former primary keeps serving while the standby is promoted.
func (r *round) splits() bool {
	return r.forced || r.plan.end == alive || r.plan.end == mute || r.plan.end == surfacing
}

// ask sends the promotion request to the standby's nodes in turn until one succeeds. Meanwhile it
// injects the planned fault.
func (r *round) ask(ctx context.Context, promote func(context.Context, *harness.Node) (harness.Promotion, error)) error {
	over, end := context.WithCancel(ctx)
	defer end()
	list := r.rng.Perm(nodes)
	if r.plan.upset.name == "twice" {
		r.note("asked of nodes %d and %d at once", 1+list[0], 1+list[1])
		r.asks(ctx, r.Standby.Node(1+list[1]), func() {})
	}
	var during sync.WaitGroup
	var upset, surfaced error
	during.Go(func() { upset = r.upsets(over) })
	during.Go(func() { surfaced = r.surface(over) })
	err := harness.Await(harness.Timeout, func(ctx context.Context) error {
		n := r.Standby.Node(1 + list[0])
		list = append(list[1:], list[0]) // a retry goes to the next node
		var err error
		if r.cut, err = promote(ctx, n); err != nil && !slices.Contains(r.res.refusals, err.Error()) {
			r.res.refusals = append(r.res.refusals, err.Error())
		}
		return err
	})
	end()
	during.Wait()
	return errors.Join(err, upset, surfaced)
}

// lose kills or cuts off the primary, as the plan specifies.
func (r *round) lose() error {
	if r.plan.end == "" {
		return nil
	}
	if r.kind.name == "crash-cut" {
		if err := r.cutOff(); err != nil {
			return err
		}
	}
	how := ""
	if r.powered && (r.plan.end == dead || r.plan.end == returning) {
		how = " by a power cut"
	}
	r.note("source %s%s", r.plan.end, how)
	r.lost = time.Now()
	switch r.plan.end {
	case alive, surfacing:
		r.CutLinks()
	case mute:
		r.CutAnswers()
	case dead:
		return r.loseSource()
	case returning:
		if err := r.loseSource(); err != nil {
			return err
		}
		time.Sleep(r.plan.lasts)
		return r.bringBack()
	}
	return nil
}

// cutOff cuts the standby's leaders of two groups off from the primary, and waits a while. At least
// one standby node still reaches the primary.
func (r *round) cutOff() error {
	for g := range uint64(2) {
		leader, _, err := r.Standby.WaitLeader(g, harness.Timeout)
		if err != nil {
			return err
		}
		r.CutLinksOf(leader)
	}
	time.Sleep(time.Duration(1000+r.rng.IntN(2000)) * time.Millisecond)
	return nil
}

// surface heals the link to a primary that was cut off while the standby is being promoted.
func (r *round) surface(over context.Context) error {
	if r.plan.end != surfacing {
		return nil
	}
	at := r.await(over, r.plan.step)
	r.HealLinks()
	r.note("the source is back at %v", at)
	return nil
}

// afterwards makes the former primary reachable again under load, checks that it is fenced, and
// empties the queues.
func (r *round) afterwards(ctx context.Context) error {
	if r.plan.end == dead {
		if err := r.sameState(ctx); err != nil {
			return err
		}
		if err := r.bringBack(); err != nil {
			return err
		}
	} else if r.splits() {
		time.Sleep(r.plan.lasts) // both clusters serve clients in this time
		r.HealLinks()
	}
	if err := harness.Await(harness.Timeout, func(context.Context) error { return r.fences.all() }); err != nil {
		return err
	}
	if err := r.refused(); err != nil {
		return err
	}
	if r.other != nil {
		if err := <-r.other; err != nil {
			return fmt.Errorf("who had asked for another switch, which this cluster's promotion came before: %w", err)
		}
	}
	if r.plan.end != dead {
		r.Source.KillAll()
		if err := r.sameState(ctx); err != nil {
			return err
		}
	}
	r.stopPublishing()
	r.publishersDone.Wait()
	for _, h := range r.holders {
		if err := h.finish(ctx); err != nil {
			return fmt.Errorf("%s: %w", h.session, err)
		}
	}
	if err := harness.Await(harness.Timeout, r.heldNothing); err != nil {
		return err
	}
	return r.waitQuiet()
}

// bringBack restarts the dead primary, with new publishers that use only that cluster. It serves
// them until it is fenced.
func (r *round) bringBack() error {
	r.back = time.Now()
	if err := r.startSource(nil); err != nil {
		return err
	}
	r.pin(true)
	r.HealLinks()
	return nil
}

// pin starts additional publishers that connect only to the primary if source is set, and otherwise
// only to the standby.
func (r *round) pin(source bool) {
	places := slices.DeleteFunc(slices.Clone(r.places), func(p place) bool { return p.source != source })
	for i := range vhosts {
		c := client{places: places, vhost: vhostName(i), session: fmt.Sprintf("pinned-%v-%d", source, i), at: i}
		p := &publisher{client: c, h: r.h, number: i, rate: r.rate / 10, write: writeWork}
		r.publishersDone.Go(func() { p.run(r.publishing) })
	}
}

// refused checks that each node of the former primary refuses clients, and names the promoted nodes
// in the refusal.
func (r *round) refused() error {
	for i, n := range r.Source.Members() {
		c := client{vhost: vhostName(i), session: fmt.Sprint("intruder-", i)}
		var inside bool
		err := harness.Await(harness.Timeout, func(context.Context) error { // the library does not always see why it was refused
			conn, _, err := c.try(place{n.AMQP, n.ID, true})
			if err == nil {
				drop(conn)
				inside = true
				return nil
			}
			for _, next := range r.Standby.Members() {
				if !strings.Contains(err.Error(), next.AMQP) {
					return fmt.Errorf("node %d of the source does not send clients to %s: %w", n.ID, next.AMQP, err)
				}
			}
			return nil
		})
		if inside {
			return fmt.Errorf("node %d of the source let a client in, though it says that it is fenced", n.ID)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// heldNothing checks that the queues named "held" have no ready or unacknowledged messages.
func (r *round) heldNothing(ctx context.Context) error {
	queues, err := r.Standby.Node(1).Queues(ctx)
	if err != nil {
		return err
	}
	found := 0
	for _, q := range queues {
		if q.Name != "held" {
			continue
		}
		found++
		if q.Messages != 0 {
			return fmt.Errorf("all that was held in vhost %s is acknowledged, and %d messages are there, %d of them in flight",
				q.Vhost, q.Messages, q.Unacked)
		}
	}
	if found != vhosts {
		return fmt.Errorf("%d of %d held queues are there", found, vhosts)
	}
	return nil
}

// waitQuiet waits until all delayed messages are due, deliveries have stopped and all queues are
// empty.
func (r *round) waitQuiet() error {
	due := r.h.lastDue()
	quiet, last := 0, -1
	return harness.Await(3*harness.Timeout, func(ctx context.Context) error {
		if n := r.h.deliveries(); n != last {
			quiet, last = 0, n
		}
		quiet++
		if quiet < 50 || time.Since(due) < time.Second {
			return errors.New("deliveries still come")
		}
		quiet = 0
		queues, err := r.Standby.Node(1).Queues(ctx)
		for _, q := range queues {
			if q.Messages > 0 && q.Name != journal {
				return fmt.Errorf("queue %s of vhost %s still has %d messages", q.Name, q.Vhost, q.Messages)
			}
		}
		return err
	})
}
