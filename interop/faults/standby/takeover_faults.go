package standby

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// step is the progress of a switchover or failover.
type step int

// The steps of a switchover. A failover goes directly from begun to promoting.
const (
	begun     step = iota
	draining       // the primary has stopped new deliveries
	fencing        // some groups of the primary are fenced
	fenced         // all groups of the primary are fenced
	accepted       // the standby is committed to its promotion
	promoting      // some groups of the standby are promoted
	promoted       // all groups of the standby are promoted
)

var stepNames = [...]string{"begun", "draining", "fencing", "fenced", "accepted", "promoting", "promoted"}

func (s step) String() string { return stepNames[s] }

// stepOf returns the step that a node's replication status shows.
func stepOf(l harness.Link) step {
	done := 0
	for _, g := range l.Groups {
		if g.Role == "promoted" {
			done++
		}
	}
	switch {
	case done > 0 && done == len(l.Groups):
		return promoted
	case done > 0:
		return promoting
	case l.Switch == nil:
		return begun
	}
	for s, name := range stepNames {
		if name == l.Switch.Step {
			return step(s)
		}
	}
	return begun // cancelled
}

// now queries the first responsive node of each cluster, and returns the furthest step of the
// switchover or failover that either reports.
func (r *round) now(ctx context.Context) (at step) {
	for _, c := range []*harness.Cluster{r.Source, r.Standby} {
		for _, n := range c.Running() {
			if n.Paused() {
				continue
			}
			asking, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
			l, err := n.LinkStatus(asking)
			cancel()
			if err == nil {
				at = max(at, stepOf(l))
				break
			}
		}
	}
	return at
}

// await waits until the switchover or failover reaches a step or ctx ends, and returns the current
// step.
func (r *round) await(ctx context.Context, want step) step {
	for {
		if at := r.now(ctx); at >= want || ctx.Err() != nil {
			return at
		}
		task.Sleep(ctx, 5*time.Millisecond)
	}
}

// upset is a temporary fault during a switchover or failover. It affects one node, a cluster or
// replication.
type upset struct {
	name      string
	power     string // the name of its variant with a power cut; "" if there is none
	of        victim
	hit, heal func(*round, *harness.Node) error
}

// victim is the target of a fault during a switchover or failover.
type victim int

const (
	everybody victim = iota
	standbyNode
	sourceNode
)

func kill(r *round, n *harness.Node) error {
	if r.powered {
		return r.cutPower([]*harness.Node{n})
	}
	n.Kill9()
	return nil
}

func rise(_ *round, n *harness.Node) error   { return n.Start() }
func pause(_ *round, n *harness.Node) error  { return n.Pause() }
func resume(_ *round, n *harness.Node) error { return n.Resume() }

func healLinks(r *round, _ *harness.Node) error {
	r.HealLinks()
	return nil
}

// cutting returns a fault that cuts replication.
func cutting(name string, of victim, cut func(*round, *harness.Node)) upset {
	return upset{name, "", of, func(r *round, n *harness.Node) error {
		cut(r, n)
		return nil
	}, healLinks}
}

// switchUpsets are the faults during a switchover. The code that requests the switch implements
// those without functions.
var switchUpsets = []upset{
	{name: "twice"}, // the switchover is requested at two nodes at once
	{"kill-standby", "power-one-standby", standbyNode, kill, rise},
	{"pause-source", "", sourceNode, pause, resume},
	cutting("cut-link", standbyNode, func(r *round, n *harness.Node) { r.CutLinksOf(n.ID) }),
	{"fell-source", "power-source", everybody, func(r *round, _ *harness.Node) error { return r.loseSource() }, (*round).startSource},
	{name: "give-up"},
	cutting("cut-links", everybody, func(r *round, _ *harness.Node) { r.CutLinks() }),
	{"kill-source", "power-one-source", sourceNode, kill, rise},
	cutting("cut-answers", everybody, func(r *round, _ *harness.Node) { r.CutAnswers() }),
	{name: "force"}, // the link is cut, and the standby promoted as if the primary were lost
	{"part-source", "", sourceNode, func(r *round, n *harness.Node) error {
		r.Source.Isolate(n.ID)
		return nil
	},
		func(r *round, _ *harness.Node) error {
			r.Source.Heal()
			return nil
		}},
	{"pause-standby", "", standbyNode, pause, resume},
	cutting("cut-asks", everybody, func(r *round, _ *harness.Node) { r.CutAsks() }),
}

// crashUpsets are the faults during a failover. The first entry means no fault.
var crashUpsets = []upset{
	{name: ""},
	{"kill-standby", "power-one-standby", standbyNode, kill, rise},
	{"pause-standby", "", standbyNode, pause, resume},
}

// ending is the way in which the primary is lost in a failover.
type ending string

const (
	dead      ending = "dead"      // all nodes are killed, and started again when the other cluster serves
	returning ending = "returning" // all nodes are killed, and started again just before the standby is promoted
	alive     ending = "alive"     // the link is cut, and healed when the other cluster has served for a while
	mute      ending = "mute"      // like alive, but only the traffic from the primary to the standby is cut
	surfacing ending = "surfacing" // the link is cut, and healed in the midst of the promotion
)

var endings = []ending{dead, alive, returning, mute, surfacing}

// plan describes the faults of a round's switchover or failover.
type plan struct {
	end    ending // how the primary is lost; "" in a switchover
	upset  upset
	step   step // the step at which the fault begins
	victim int
	lasts  time.Duration
	drain  time.Duration // the switchover's drain timeout
}

// planOf cycles through the faults, so that consecutive seeds cover all of them.
func (r *round) planOf(turn uint64) plan {
	p := plan{
		step: []step{draining, fencing, accepted}[r.rng.IntN(3)], victim: 1 + r.rng.IntN(nodes),
		lasts: time.Duration(300+r.rng.IntN(1200)) * time.Millisecond, drain: []time.Duration{0, 1200 * time.Millisecond}[r.rng.IntN(2)],
	}
	if r.kind.released {
		return p
	}
	if r.kind.whole {
		p.upset = switchUpsets[turn%uint64(len(switchUpsets))]
		if p.upset.heal != nil && p.upset.of != standbyNode { // the primary takes no part in the steps after fencing
			p.step = min(p.step, fencing)
		}
		return p
	}
	p.end = endings[turn%uint64(len(endings))]
	p.upset = crashUpsets[turn/uint64(len(endings))%uint64(len(crashUpsets))]
	p.step = []step{begun, promoting}[r.rng.IntN(2)]
	return p
}

// note adds an event of the switchover or failover to the round's summary.
func (r *round) note(format string, args ...any) {
	r.noting.Lock()
	defer r.noting.Unlock()
	r.res.midst = append(r.res.midst, fmt.Sprintf(format, args...))
}

// upsets injects the planned fault once the switchover or failover reaches the planned step. The
// context named over ends when the switchover or failover does.
func (r *round) upsets(over context.Context) error {
	u := r.plan.upset
	if u.hit == nil {
		return nil
	}
	victim := r.Standby.Node(r.plan.victim)
	name := u.name
	if u.of == sourceNode {
		victim = r.Source.Node(r.plan.victim)
	}
	if r.powered && u.power != "" {
		name = u.power
	}
	if u.of != everybody {
		name = fmt.Sprintf("%s %d", name, r.plan.victim)
	}
	at := r.await(over, r.plan.step)
	if over.Err() != nil {
		r.note("%s came too late", name)
		return nil
	}
	if err := u.hit(r, victim); err != nil {
		return err
	}
	time.Sleep(r.plan.lasts)
	healed := r.now(context.Background())
	err := u.heal(r, victim)
	r.note("%s at %v, until %v", name, at, healed)
	return err
}

// startSource starts all of the primary's nodes.
func (r *round) startSource(*harness.Node) error {
	for _, n := range r.Source.Members() {
		if err := n.Start(); err != nil {
			return err
		}
	}
	return nil
}

// givesUp requests a switchover, and abandons the request at the planned step. Either the switch is
// cancelled, and both clusters resume their roles, or it is too late and the switch completes.
func (r *round) givesUp(ctx context.Context) error {
	asking, giveUp := context.WithCancel(ctx)
	defer giveUp()
	over, end := context.WithCancel(ctx)
	defer end()
	answered := make(chan error, 1)
	go func() {
		defer end()
		_, err := r.Standby.Node(r.plan.victim).Switchover(asking, r.plan.drain)
		answered <- err
	}()
	at := r.await(over, r.plan.step)
	giveUp()
	<-answered
	since := time.Now()
	cancelled, err := r.outcome()
	if err != nil || !cancelled {
		r.note("given up at %v, too late: it was carried out", at)
		return err
	}
	err = harness.Await(harness.Timeout, func(ctx context.Context) error {
		for _, n := range r.Source.Members() {
			if l, err := n.LinkStatus(ctx); err != nil || l.Switch != nil || l.Fenced {
				return errors.Join(fmt.Errorf("the switch was cancelled, and source node %d is still at %v", n.ID, stepOf(l)), err)
			}
		}
		if err := r.h.flowing(since); err != nil {
			return err
		}
		return r.Within(ctx, 30)
	})
	r.note("given up at %v, cancelled; the source serves again after %.1f s", at, time.Since(since).Seconds())
	return err
}

// outcome waits until the standby has cancelled or completed an abandoned switch, and reports
// whether it was cancelled.
func (r *round) outcome() (cancelled bool, err error) {
	err = harness.Await(harness.Timeout, func(ctx context.Context) error {
		for _, n := range r.Standby.Members() {
			l, err := n.LinkStatus(ctx)
			if err != nil {
				return err
			}
			cancelled = l.Switch != nil && l.Switch.Step == "cancelled"
			if cancelled || l.Role == "promoted" {
				return nil
			}
		}
		return errors.New("the switch was given up, and the standby has neither cancelled it nor promoted itself")
	})
	return cancelled, err
}

// forces requests a switchover and cuts replication at the planned step, so that the standby must
// be promoted without the primary's consent.
func (r *round) forces(ctx context.Context) {
	over, end := context.WithCancel(ctx)
	defer end()
	r.asks(ctx, r.Standby.Node(r.plan.victim), end)
	at := r.await(over, r.plan.step)
	r.CutLinks()
	r.forced = true
	r.note("forced at %v", at)
}

// asks requests a switchover at a node in the background. r.other receives the result.
func (r *round) asks(ctx context.Context, n *harness.Node, done func()) {
	other := make(chan error, 1)
	r.other = other
	go func() {
		_, err := n.Switchover(ctx, r.plan.drain)
		other <- err
		done()
	}()
}
