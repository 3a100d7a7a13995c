package nodespeed

import (
	"slices"
	"time"
)

const (
	// A part's wait is the median of the samples of the last windowSteps steps, if there are at least
	// samplesMin.
	windowSteps = 8
	samplesMin  = 3
	// changeSteps is the number of steps by which the evidence for a change must lead.
	changeSteps = 15
	// slowWait is the shortest wait that can make a part slow.
	slowWait = 100 * time.Millisecond
	// busyWait replaces slowWait under heavy traffic. An overloaded leader is somewhat later than its followers, and
	// its successor would be too.
	busyWait = 300 * time.Millisecond
)

// limits say when a part is slow.
type limits struct {
	alone    time.Duration // a wait that is slow whatever the other nodes measure
	compared time.Duration // a wait that is slow if another node is faster
	factor   time.Duration // how many times faster that node must be
}

// limitsFor returns the limits for a part that is or is not slow already. The gap between them keeps
// a part near a limit from changing back and forth.
func limitsFor(slow bool) limits {
	if slow {
		return limits{alone: 250 * time.Millisecond, compared: slowWait / 2, factor: 2}
	}
	return limits{alone: 500 * time.Millisecond, compared: slowWait, factor: 4}
}

// latch is a state that changes only after lasting evidence.
type latch struct {
	on      bool
	against int // the steps that contradicted the state, less the later ones that confirmed it

	// If wary is set, each relapse within calmSteps doubles the time until the next recovery. A narrow link looks
	// healthy once its node has no work, and the work would otherwise move back and forth every minute.
	wary     bool
	relapses int
	offSteps int // since the last recovery; 0 before the first
}

const (
	calmSteps       = 600
	relapsesCounted = 5
)

func (l *latch) step(on bool) {
	if !l.on && l.offSteps > 0 {
		l.offSteps++
	}
	if on == l.on {
		l.against = max(l.against-1, 0)
		return
	}
	l.against++
	switch {
	case on && l.against >= changeSteps:
		next := latch{on: true, wary: l.wary}
		if l.wary && l.offSteps > 0 && l.offSteps < calmSteps {
			next.relapses = min(l.relapses+1, relapsesCounted)
		}
		*l = next
	case !on && l.against >= changeSteps<<l.relapses:
		*l = latch{wary: l.wary, relapses: l.relapses, offSteps: 1}
	}
}

// sample is a part's wait in one step.
type sample struct {
	taken bool // false if there was nothing to measure
	wait  time.Duration
	busy  bool // heavy traffic may have added to the wait
	lossy bool // see Part.Lossy
}

// without takes the time for which the process did not run off a sample. A starved node would otherwise blame its disk
// and its network too.
func (s sample) without(starved time.Duration) sample {
	if starved >= slowWait {
		s.wait = max(s.wait-starved, 0)
	}
	return s
}

// verdict derives the state of one part from its samples and the peers' reports.
type verdict struct {
	of func(Report) Part // selects the same part of a peer

	window  [windowSteps]sample // newest first
	severe  latch               // the part is slow by itself
	lagging latch               // the part is slow compared with a peer's

	part       Part
	successors []uint64 // while the node is avoided, the peers that should lead in its place
}

// step takes the sample of one second.
func (v *verdict) step(s sample, peers []Peer) {
	v.note(s)
	wait, measured := v.median()
	faster := v.faster(peers, wait)
	v.severe.step(wait >= limitsFor(v.severe.on).alone)
	v.lagging.step(len(faster) > 0)
	v.part = Part{
		Measured: measured,
		Millis:   wait.Milliseconds(),
		Slow:     v.severe.on || v.lagging.on,
		Avoided:  v.lagging.on && slices.ContainsFunc(peers, Peer.healthy),
		Lossy:    s.lossy,
		Shared:   s.lossy && v.severe.on && !v.lagging.on && len(faster) == 0,
	}
	v.successors = nil
	if v.part.Avoided {
		v.successors = faster
	}
}

// faster returns the healthy peers at which the part is clearly faster than one with the given wait.
func (v *verdict) faster(peers []Peer, wait time.Duration) (ids []uint64) {
	l := limitsFor(v.lagging.on)
	if v.window[0].busy && !v.lagging.on {
		l.compared = busyWait
	}
	// Busy peers may measure nothing, which is no sign of a recovery.
	presumed := v.lagging.on && v.lagging.wary
	for _, p := range peers {
		theirs := v.of(p.Report)
		if p.healthy() && (theirs.Measured || presumed) && !theirs.suspect() && wait >= max(l.compared, l.factor*theirs.Wait()) {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

func (v *verdict) note(s sample) {
	copy(v.window[1:], v.window[:])
	v.window[0] = s
}

// median returns the typical sample of the window, or 0 and false if there are too few.
func (v *verdict) median() (time.Duration, bool) {
	waits := make([]time.Duration, 0, windowSteps)
	for _, s := range v.window {
		if s.taken {
			waits = append(waits, s.wait)
		}
	}
	if len(waits) < samplesMin {
		return 0, false
	}
	slices.Sort(waits)
	return waits[(len(waits)-1)/2], true
}

// longest returns the longest sample of the window.
func (v *verdict) longest() (wait time.Duration) {
	for _, s := range v.window {
		wait = max(wait, s.wait)
	}
	return wait
}

// needsSamples reports whether this node or a peer needs measurements of the part, even if the node
// is idle.
func (v *verdict) needsSamples(peers []Peer) bool {
	return v.part.Slow || v.longest() >= slowWait || slices.ContainsFunc(peers, func(p Peer) bool { return v.of(p.Report).suspect() })
}
