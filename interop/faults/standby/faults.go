package standby

import (
	"slices"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// fault is a temporary failure, including its repair.
type fault struct {
	name string
	do   func(*round) error
	// between is set if the fault needs proxies between the standby's nodes. A standby that began with
	// a snapshot has none, because its other nodes joined later.
	between bool
	power   bool // the fault needs nodes that can simulate a power cut
	dark    bool // the fault cuts the power of a whole cluster
}

var faults = []fault{
	{name: "kill-source", do: func(r *round) error { return r.killOne(r.Source) }},
	{name: "kill-standby", do: func(r *round) error { return r.killOne(r.Standby) }},
	{name: "fell-source", do: func(r *round) error { return r.fell(r.Source) }},
	{name: "fell-standby", do: func(r *round) error { return r.fell(r.Standby) }},
	{name: "power-source", do: func(r *round) error { return r.dark(r.Source, r.Source.Members()) }, power: true, dark: true},
	{name: "power-standby", do: func(r *round) error { return r.dark(r.Standby, r.Standby.Members()) }, power: true, dark: true},
	{name: "power-one-source", do: func(r *round) error { return r.dark(r.Source, []*harness.Node{r.one(r.Source)}) }, power: true},
	{name: "power-one-standby", do: func(r *round) error { return r.dark(r.Standby, []*harness.Node{r.one(r.Standby)}) }, power: true},
	{name: "pause-source", do: func(r *round) error { return r.pauseOne(r.Source) }},
	{name: "pause-standby", do: func(r *round) error { return r.pauseOne(r.Standby) }},
	{name: "part-source", do: func(r *round) error { return r.partOne(r.Source) }},
	{name: "part-standby", do: func(r *round) error { return r.partOne(r.Standby) }, between: true},
	{name: "deafen-source", do: func(r *round) error { return r.deafenOne(r.Source) }},
	{name: "deafen-standby", do: func(r *round) error { return r.deafenOne(r.Standby) }, between: true},
	{name: "cut-link", do: func(r *round) error {
		r.CutLinksOf(1 + r.rng.IntN(3))
		r.last()
		r.HealLinks()
		return nil
	}},
	{name: "cut-links", do: func(r *round) error {
		r.CutLinks()
		r.last()
		r.HealLinks()
		return nil
	}},
}

// faultsFor returns the faults that can be injected into a round with the given set-up.
func faultsFor(seeded, powered bool) []fault {
	return slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return (seeded && f.between) || (!powered && f.power) })
}

// choose picks the next fault at random. In a round with power cuts, the first fault cuts the power
// of a whole cluster.
func (r *round) choose() fault {
	choice := faultsFor(r.seeded, r.powered)
	if r.powered && len(r.res.faults) == 0 {
		choice = slices.DeleteFunc(choice, func(f fault) bool { return !f.dark })
	}
	return choice[r.rng.IntN(len(choice))]
}

// last sleeps for the random duration of a fault.
func (r *round) last() { time.Sleep(time.Duration(300+r.rng.IntN(1200)) * time.Millisecond) }

func (r *round) one(c *harness.Cluster) *harness.Node { return c.Node(1 + r.rng.IntN(3)) }

func (r *round) killOne(c *harness.Cluster) error {
	n := r.one(c)
	n.Kill9()
	return r.restartLater(c, n)
}

// fell kills all nodes of a cluster at once, and restarts them. Unlike in a power cut, their
// unsynced writes survive in the kernel.
func (r *round) fell(c *harness.Cluster) error {
	c.KillAll()
	return r.restartLater(c, c.Members()...)
}

// dark cuts the power of nodes at the same moment.
func (r *round) dark(c *harness.Cluster, nodes []*harness.Node) error {
	if err := r.cutPower(nodes); err != nil {
		return err
	}
	return r.restartLater(c, nodes...)
}

// restartLater waits for the fault's duration, starts the nodes, and waits until c is ready.
func (r *round) restartLater(c *harness.Cluster, nodes ...*harness.Node) error {
	r.last()
	for _, n := range nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	return c.WaitReady(harness.Timeout)
}

func (r *round) cutPower(nodes []*harness.Node) error {
	loss, err := harness.CutPower(nodes, r.rng)
	r.res.power.Add(loss)
	return err
}

// loseSource stops the whole primary: by a power cut if the round supports that, otherwise by kill
// -9.
func (r *round) loseSource() error {
	if !r.powered {
		r.Source.KillAll()
		return nil
	}
	return r.cutPower(r.Source.Members())
}

func (r *round) pauseOne(c *harness.Cluster) error {
	n := r.one(c)
	if err := n.Pause(); err != nil {
		return err
	}
	r.last()
	return n.Resume()
}

func (r *round) partOne(c *harness.Cluster) error {
	c.Isolate(r.one(c).ID)
	r.last()
	c.Heal()
	return nil
}

// deafenOne blocks one node's incoming peer traffic, but not its outgoing traffic.
func (r *round) deafenOne(c *harness.Cluster) error {
	isolated := r.one(c).ID
	for _, n := range c.Members() {
		if n.ID != isolated {
			c.CutOneWay(n.ID, isolated)
		}
	}
	r.last()
	c.Heal()
	return nil
}
