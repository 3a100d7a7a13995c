package store

import (
	"fmt"
	"math"

	"github.com/understudy-mq/understudy/core"
)

// The methods of this file implement replication.Machine, and belong to the apply goroutine unless
// they say otherwise.

// nobody is an id that no node has. A group collects effects for it in order to discard those for
// its own node.
const nobody = math.MaxUint64

// Fed describes the effects that a node takes from other nodes' replicas.
type Fed struct {
	// Active is set while this node gets its effects from other replicas. Its own state is then empty,
	// or at a different entry.
	Active bool
	// Index is the last entry whose effects came from another replica, or 0 if none has.
	Index uint64
	// Summary is the part of the group's state that a node without a replica needs, as of Index, or
	// nil if it is unknown.
	Summary *core.Summary
}

// Fed returns whether, and up to which entry, this node gets its effects from other replicas. Safe
// from any goroutine, also within View.
func (g *Group) Fed() Fed {
	if f := g.fed.Load(); f != nil {
		return *f
	}
	return Fed{}
}

func (g *Group) changeFed(change func(*Fed)) {
	g.marks.Lock()
	defer g.marks.Unlock()
	f := g.Fed()
	change(&f)
	g.fed.Store(&f)
}

// ForgetSummary discards the core.Summary that another replica has sent. It is called when the node
// has registered again, and may have missed changes. Safe from any goroutine.
func (g *Group) ForgetSummary() { g.changeFed(func(f *Fed) { f.Summary = nil }) }

// Emitted returns the last entry of this replica whose effects were passed to OnEffects, and whose
// messages are visible to stream readers. Safe from any goroutine.
func (g *Group) Emitted() uint64 { return g.emitted.Load() }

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

func (g *Group) muted() bool { return g.fx.Node != g.o.Node }

// takeOver switches from the effects that other replicas send to this replica's own, unless Mute
// discards those. It emits the last received effects first, because the state machine would merge
// its confirms into them.
func (g *Group) takeOver() {
	if f := g.fed.Load(); f != nil && f.Active && !g.muted() {
		g.emit()
		g.changeFed(func(f *Fed) {
			f.Active = false
			f.Summary = nil
		})
		g.fx.Linked = true
		g.fx.Rebound = true
	}
}

// resetFeeds restarts the collection of effects for other nodes after the state machine has been
// replaced.
func (g *Group) resetFeeds() {
	g.feeds = core.Feeds{Self: g.o.Node}
	g.emitted.Store(0) // until the next Round
}

// Gathered returns the other nodes for which the last entry has effects.
func (g *Group) Gathered() []uint64 { return g.feeds.Nodes() }

// Effects encodes the last entry's effects for a node: see core.Feeds.Encode.
func (g *Group) Effects(node uint64, withBodies bool) (effects, bodies []byte) {
	return g.feeds.Encode(node, withBodies)
}

// Deliver decodes effects that another replica has sent, and queues them for the next call of Round
// to emit.
func (g *Group) Deliver(effects, bodies []byte) error {
	index, summary, err := core.DecodeEffects(&g.fx, effects, bodies)
	if err != nil {
		return err
	}
	if summary == nil && !g.Fed().Active && g.Conf() != nil { // a snapshot has skipped entries
		g.View(func(m *core.View) { summary = m.Summary() })
	}
	g.changeFed(func(f *Fed) {
		g.fx.Linked = g.fx.Linked || !f.Active
		if f.Active, f.Index = true, index; summary != nil {
			f.Summary = summary
		}
	})
	return nil
}

// handOver switches to effects from other replicas before this replica's state is discarded. It
// keeps a core.Summary of that state.
func (g *Group) handOver() {
	if g.Fed().Active {
		return
	}
	next := Fed{Active: true, Index: g.applied.index}
	g.View(func(m *core.View) { next.Summary = m.Summary() })
	g.changeFed(func(f *Fed) { *f = next })
}

// Vacate replaces the state by an empty one at index and term, without a membership, and returns
// when that is on disk. Effects not yet passed to OnEffects are dropped.
func (g *Group) Vacate(index, term uint64) error {
	if !g.staging.TryLock() {
		return fmt.Errorf("group %d: %w", g.id, errStaging)
	}
	defer g.staging.Unlock()
	// The next generation is skipped, because a staged snapshot may be using it.
	state := stateMeta{generation: g.where.Load().generation + 2, index: index, term: term}
	m, err := g.load(state.generation)
	if err != nil {
		return err
	}
	g.awaitJob()
	g.abandon()
	if err := g.adopt(state); err != nil {
		return err
	}
	g.handOver()
	g.machineMu.Lock()
	g.setMachine(m)
	g.machineMu.Unlock()
	return g.become(state)
}

// Feed returns the fields of Fed that the gate of confirms needs.
func (g *Group) Feed() (fed bool, index uint64, summary *core.Summary) {
	f := g.Fed()
	return f.Active, f.Index, f.Summary
}
