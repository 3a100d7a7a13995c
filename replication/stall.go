package replication

import (
	"sync/atomic"
	"time"
)

const (
	// stalledAfter is how long a group with work may make no progress before it is stalled.
	stalledAfter = 5 * time.Second
	// A stalled group has recovered once it runs for twice recoveredAfter without a pause of
	// recoveredAfter.
	recoveredAfter = time.Second
)

// stall detects an apply goroutine that makes no progress. It counts ticks, not time, so a pause of
// the whole process is no stall.
type stall struct {
	entry atomic.Uint64 // the index at which the group is stalled, or 0
	wait  atomic.Int64  // the age of this node's oldest unapplied batch at the last tick, in nanoseconds

	steps   uint64 // applier.steps at the last tick
	waiting int    // ticks with work and without progress
	calm    int    // ticks since the end of the last pause that lasted recoveredAfter or longer
}

// tick takes one sample and reports whether the group is stalled.
func (s *stall) tick(steps uint64, hasWork bool, interval time.Duration) bool {
	s.waiting++
	if !hasWork || steps != s.steps {
		s.waiting = 0
	}
	s.steps = steps
	waited := time.Duration(s.waiting) * interval
	s.calm++
	if waited >= recoveredAfter {
		s.calm = 0
	}
	return waited >= stalledAfter || (s.entry.Load() != 0 && time.Duration(s.calm)*interval <= 2*recoveredAfter)
}

func (g *Group) tickStall() {
	var wait time.Duration
	if len(g.flight) > 0 {
		wait = time.Since(g.flight[0].sealed)
	}
	g.stall.wait.Store(int64(wait))
	applied, _ := g.machine.Applied()
	was := g.stall.entry.Load()
	hasWork := (g.apply.busy.Load() || g.commit > applied) && !g.apply.installing.Load()
	is := g.stall.tick(g.apply.steps.Load(), hasWork, g.env.opts.TickInterval)
	switch {
	case is && was == 0:
		g.logger.Error("the group is stalled: it has work and applies nothing", "entry", applied+1, "for", stalledAfter)
		g.stall.entry.Store(applied + 1)
	case is && g.stall.calm == 0:
		g.stall.entry.Store(applied + 1)
	case !is && was != 0:
		g.logger.Warn("the group applies entries again", "stalled_at", was)
		g.stall.entry.Store(0)
	}
}

// Stalled reports whether the group has applied nothing for seconds although it has work, and at
// which entry. Safe from any goroutine.
func (g *Group) Stalled() (entry uint64, stalled bool) {
	entry = g.stall.entry.Load()
	return entry, entry != 0
}

// CommandWait returns how long this node's oldest unapplied command had been waiting at the last tick, or 0 if there
// was none. Safe from any goroutine.
func (g *Group) CommandWait() time.Duration { return time.Duration(g.stall.wait.Load()) }
