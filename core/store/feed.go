package store

import (
	"fmt"
	"math"
	"slices"

	"github.com/understudy-mq/understudy/core"
)

// The methods of this file implement replication.Feeder, and belong to the apply goroutine.

// nobody is the id of no node: a muted group collects its effects.
const nobody = math.MaxUint64

// gathering is the state for the effects of nodes without a replica.
type gathering struct {
	from    int           // where the last entry's effects begin
	effects []core.Effect // of the last entry, for other nodes
	nodes   []uint64      // that have any of them
}

// Gather makes Apply also collect the effects of every node that is not among voters.
func (g *Group) Gather(voters []uint64) {
	if g.o.Node != 0 && g.id != 0 { // every node has a replica of the system group
		g.fx.Voters = voters
	}
}

// Mute sets whether Apply discards this node's own effects.
func (g *Group) Mute(on bool) {
	if g.fx.Node = g.o.Node; on {
		g.fx.Node = nobody
	}
}

// separate moves the last entry's effects for other nodes out of this node's list.
func (g *Group) separate() {
	o := &g.others
	clear(o.effects)
	o.effects, o.nodes = o.effects[:0], o.nodes[:0]
	if !g.fx.Foreign {
		return
	}
	own := g.fx.List[:o.from]
	for _, e := range g.fx.List[o.from:] {
		switch {
		case e.IsFor(g.fx.Node):
			own = append(own, e)
		case e.Node != g.o.Node:
			if o.effects = append(o.effects, e); !slices.Contains(o.nodes, e.Node) {
				o.nodes = append(o.nodes, e.Node)
			}
		}
	}
	clear(g.fx.List[len(own):])
	g.fx.List, g.fx.Foreign = own, false
}

// Gathered returns the other nodes for which the last entry has effects.
func (g *Group) Gathered() []uint64 { return g.others.nodes }

// Effects encodes the last entry's effects for a node: see core.EncodeEffects.
func (g *Group) Effects(node uint64, withBodies bool) (effects, bodies []byte) {
	return core.EncodeEffects(g.others.effects, node, withBodies)
}

// Deliver adds another replica's Effects to those of the next Round.
func (g *Group) Deliver(effects, bodies []byte) (err error) {
	g.fx.List, err = core.DecodeEffects(g.fx.List, effects, bodies)
	return err
}

// Vacate replaces the state by an empty one at index and term, without a membership. It is on disk
// when Vacate returns. Effects that were not yet handed on are dropped.
func (g *Group) Vacate(index, term uint64) error {
	if !g.staging.TryLock() {
		return fmt.Errorf("group %d: %w", g.id, errStaging)
	}
	defer g.staging.Unlock()
	state := stateMeta{generation: g.where.Load().generation + 2, index: index, term: term} // past a staged snapshot
	m, err := g.load(state.generation)
	if err != nil {
		return err
	}
	g.awaitJob()
	g.abandon()
	if err := g.adopt(state); err != nil {
		return err
	}
	g.become(m, state)
	return nil
}
