package nodespeed

import (
	"runtime"
	"time"

	"github.com/understudy-mq/understudy/replication"
)

const (
	// busyBytes is the traffic in a second from which a wait may be the result of the load. The leader always has
	// the most, so moving it would only make the next node slow.
	busyBytes = 4 << 20
	// A step that comes late counts for up to stepsCounted, because a starved process makes few steps.
	stepsCounted = 2
)

// delayedParts has the verdicts on the parts that replication.Delays measures: the processor and the network.
type delayedParts struct {
	scheduling, network verdict

	// These are from the previous step.
	stepped time.Time
	traffic uint64
	used    time.Duration
}

// step takes the delays since the last step, and the processor time that the process has used since its start.
func (p *delayedParts) step(d replication.Delays, used time.Duration, peers []Peer) {
	elapsed := time.Since(p.stepped)
	busy := float64(d.Traffic-p.traffic) >= busyBytes*elapsed.Seconds()
	// A process that gets half of its processors is late because of its own work. A starved one gets far less.
	overloaded := busy && d.Scheduling >= slowWait && (used-p.used)/time.Duration(runtime.GOMAXPROCS(0)) >= elapsed/2
	p.stepped = time.Now()
	p.traffic = d.Traffic
	p.used = used
	// A part that is already slow is always measured. The traffic that its avoidance has restored would otherwise clear it.
	scheduling := sample{taken: !overloaded || p.scheduling.part.Slow, wait: d.Scheduling, busy: busy}
	network := sample{taken: (!busy || p.network.part.Slow) && d.HasNetwork, wait: d.Network, lossy: d.Lossy}
	for range min(max(elapsed.Round(stepInterval)/stepInterval, 1), stepsCounted) {
		p.scheduling.step(scheduling, peers)
		p.network.step(network, peers)
	}
}
