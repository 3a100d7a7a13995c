package nodespeed

import (
	"slices"
	"time"
)

const (
	// A disk's speed is the median of the samples of the last windowSteps steps, if there are at least
	// samplesMin.
	windowSteps = 8
	samplesMin  = 3
	// changeSteps is the number of steps by which the evidence for a change must lead.
	changeSteps = 15
	// slowSync is the shortest sync that can make a disk slow.
	slowSync = 100 * time.Millisecond
)

// limits say when a disk is slow.
type limits struct {
	alone    time.Duration // a sync that is slow whatever the other nodes measure
	compared time.Duration // a sync that is slow if another node is faster
	factor   time.Duration // how many times faster that node must be
}

// limitsFor returns the limits for a disk that is or is not slow already. The gap between them keeps
// a disk near a limit from changing back and forth.
func limitsFor(slow bool) limits {
	if slow {
		return limits{alone: 250 * time.Millisecond, compared: slowSync / 2, factor: 2}
	}
	return limits{alone: 500 * time.Millisecond, compared: slowSync, factor: 4}
}

// Report is the state of a node's disk, and of its other parts. Nodes send it to each other.
type Report struct {
	Measured   bool  `json:"measured,omitempty"` // false if the node has lately synced too seldom
	SyncMillis int64 `json:"sync_ms,omitempty"`  // the typical duration of a sync
	Slow       bool  `json:"slow,omitempty"`
	// Avoided is set if the node is slow, and another one can take its leaderships and new clients.
	Avoided bool `json:"avoided,omitempty"`
	// Stalled is set while a write has been waiting for several seconds.
	Stalled bool `json:"stalled,omitempty"`

	Scheduling Part `json:"scheduling,omitzero"`
	Network    Part `json:"network,omitzero"`
	Standby    Part `json:"standby,omitzero"` // the wait of this node's confirms
}

// Sync returns the typical duration of a sync, or 0 if that is not known.
func (r Report) Sync() time.Duration { return time.Duration(r.SyncMillis) * time.Millisecond }

// suspect reports whether the disk is slow, or may be about to count as slow.
func (r Report) suspect() bool { return r.Slow || r.Sync() >= slowSync }

// Peer is another node whose report is current.
type Peer struct {
	ID     uint64
	Serves bool // it is ready, and is meant to keep replicas
	Report
}

func (p Peer) healthy() bool { return p.Serves && !p.Slow }

// faster returns the healthy peers whose disks are clearly faster than a disk with the given syncs.
func (l limits) faster(peers []Peer, sync time.Duration) (ids []uint64) {
	for _, p := range peers {
		if p.healthy() && p.Measured && !p.suspect() && sync >= l.compared && sync >= l.factor*p.Sync() {
			ids = append(ids, p.ID)
		}
	}
	return ids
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

// sample is the duration of the syncs of one step.
type sample struct {
	taken bool // false if there was no sync
	sync  time.Duration
}

// verdict derives a node's report from its samples and its peers' reports.
type verdict struct {
	window  [windowSteps]sample // newest first
	severe  latch               // the disk is slow by itself
	lagging latch               // the disk is slow compared with a peer's

	report     Report
	successors []uint64 // while the node is avoided, the peers that should lead in its place
}

// step takes the sample of one second.
func (v *verdict) step(s sample, peers []Peer) {
	v.note(s)
	sync, measured := v.median()
	limits := limitsFor(v.lagging.on)
	faster := limits.faster(peers, sync)
	if v.lagging.on && v.lagging.wary && sync >= limits.compared { // busy peers measure nothing, which is no sign of a recovery
		for _, p := range peers {
			if p.healthy() && !p.Measured {
				faster = append(faster, p.ID)
			}
		}
	}
	v.severe.step(sync >= limitsFor(v.severe.on).alone)
	v.lagging.step(len(faster) > 0)
	v.report = Report{
		Measured:   measured,
		SyncMillis: sync.Milliseconds(),
		Slow:       v.severe.on || v.lagging.on,
		Avoided:    v.lagging.on && slices.ContainsFunc(peers, Peer.healthy),
	}
	v.successors = nil
	if v.report.Avoided {
		v.successors = faster
	}
}

func (v *verdict) note(s sample) {
	copy(v.window[1:], v.window[:])
	v.window[0] = s
}

// median returns the typical sample of the window, or 0 and false if there are too few.
func (v *verdict) median() (time.Duration, bool) {
	syncs := make([]time.Duration, 0, windowSteps)
	for _, s := range v.window {
		if s.taken {
			syncs = append(syncs, s.sync)
		}
	}
	if len(syncs) < samplesMin {
		return 0, false
	}
	slices.Sort(syncs)
	return syncs[(len(syncs)-1)/2], true
}

// longest returns the longest sample of the window.
func (v *verdict) longest() (sync time.Duration) {
	for _, s := range v.window {
		sync = max(sync, s.sync)
	}
	return sync
}

// needsSamples reports whether this node or a peer needs measurements of this disk, even if the node
// is idle.
func (v *verdict) needsSamples(peers []Peer) bool {
	return v.report.Slow || v.longest() >= slowSync || slices.ContainsFunc(peers, Peer.suspect)
}
