package gate

import "time"

// longWait is the wait from which finished ones alone would give too few samples.
const longWait = time.Second

// stopwatch times one held effect of a group at a time, which costs the others nothing.
type stopwatch struct {
	at    position
	since time.Time // zero while no effect is timed

	count int
	total time.Duration
}

// startTiming times an effect that has just been held, unless another is being timed. g.mu is held.
func (g *group) startTiming(at position) {
	if w := &g.stopwatch; w.since.IsZero() {
		w.at = at
		w.since = g.gate.o.Now()
	}
}

// endTiming follows a release of effects. One that has passed without the standby does not count. g.mu is held.
func (g *group) endTiming(covered position) {
	switch w := &g.stopwatch; {
	case w.since.IsZero():
	case w.at.within(covered):
		w.count++
		w.total += g.gate.o.Now().Sub(w.since)
		w.since = time.Time{}
	case len(g.held) == 0:
		w.since = time.Time{}
	}
}

// TakeWait returns the mean time for which this node's effects have waited for the standby since the last call.
// An effect that has been waiting for longWait counts too, unless the standby is absent. waited is false if none counts.
func (x *Gate) TakeWait() (mean time.Duration, waited bool) {
	count, total := 0, time.Duration(0)
	for _, g := range *x.groups.Load() {
		g.mu.Lock()
		now := x.o.Now()
		since := g.stopwatch.since
		if !since.IsZero() && len(g.held) > 0 && now.Sub(since) >= longWait && x.present(g.link.ConfirmsFor, now) {
			count++
			total += now.Sub(since)
		}
		count += g.stopwatch.count
		total += g.stopwatch.total
		g.stopwatch.count, g.stopwatch.total = 0, 0
		g.mu.Unlock()
	}
	return total / time.Duration(max(count, 1)), count > 0
}
