package nodespeed

import (
	"time"

	"github.com/understudy-mq/understudy/replication"
)

// A node's processor and network are assessed as its disk is, each by a verdict of its own.

const (
	// busyBytes is the traffic in a second from which a wait may be the result of the load. The leader always has
	// the most, so moving it would only make the next node slow.
	busyBytes = 4 << 20
	// A step that comes late counts for up to stepsCounted, because a starved process makes few steps.
	stepsCounted = 2
)

// Part is the state of a node's processor or network.
type Part struct {
	Measured bool  `json:"measured,omitempty"`
	Millis   int64 `json:"ms,omitempty"` // the typical wait
	Slow     bool  `json:"slow,omitempty"`
	Avoided  bool  `json:"avoided,omitempty"`
}

// Wait returns the typical wait, or 0 if that is not known.
func (p Part) Wait() time.Duration { return time.Duration(p.Millis) * time.Millisecond }

func (r Report) disk() Part { return Part{r.Measured, r.SyncMillis, r.Slow, r.Avoided} }

// Parts yields each part with its name, in the order in which a publish passes them.
func (r Report) Parts(yield func(name string, part Part) bool) {
	_ = yield("scheduling", r.Scheduling) && yield("disk", r.disk()) && yield("peers", r.Network) && yield("standby", r.Standby)
}

// Limps reports whether any part makes the node leave its leaderships and clients to other nodes.
func (r Report) Limps() bool { return r.Avoided || r.Scheduling.Avoided || r.Network.Avoided }

// peersBy returns the peers with one part in the place of the disk. A peer with any slow part takes over nothing.
func peersBy(peers []Peer, part func(Report) Part) (list []Peer) {
	for _, p := range peers {
		x := part(p.Report)
		serves := p.Serves && !p.Slow && !p.Scheduling.Slow && !p.Network.Slow
		list = append(list, Peer{ID: p.ID, Serves: serves, Report: Report{Measured: x.Measured, SyncMillis: x.Millis, Slow: x.Slow}})
	}
	return list
}

// parts has the verdicts on the processor and the network.
type parts struct {
	scheduling, network verdict

	stepped time.Time
	traffic uint64
}

// step takes the delays since the last step.
func (p *parts) step(d replication.Delays, peers []Peer) {
	elapsed := time.Since(p.stepped)
	calm := float64(d.Traffic-p.traffic) < busyBytes*elapsed.Seconds()
	p.stepped = time.Now()
	p.traffic = d.Traffic
	// A part that is already slow is always measured. The traffic that its avoidance has restored would otherwise clear it.
	scheduling := sample{taken: calm || p.scheduling.report.Slow, sync: d.Scheduling}
	network := sample{taken: (calm || p.network.report.Slow) && d.HasNetwork, sync: d.Network}.without(d.Scheduling)
	for range min(max(elapsed.Round(stepInterval)/stepInterval, 1), stepsCounted) {
		p.scheduling.step(scheduling, peersBy(peers, func(r Report) Part { return r.Scheduling }))
		p.network.step(network, peersBy(peers, func(r Report) Part { return r.Network }))
	}
}

// without takes the time for which the process did not run off a sample. A starved node would otherwise blame its disk
// and its network too.
func (s sample) without(starved time.Duration) sample {
	if starved >= slowSync {
		s.sync = max(s.sync-starved, 0)
	}
	return s
}
