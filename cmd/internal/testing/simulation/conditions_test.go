package simulation

import (
	"math/rand/v2"
	"path"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/replay"
)

// conditions are imperfections that all nodes have during a whole run. They are too small to excuse
// any failure, except that drifting clocks end up wrong. All but the zero value need exact replay.
type conditions struct {
	driftMax float64       // each clock gains or loses up to this fraction of the time
	syncMax  time.Duration // each sync takes up to this time
	stallMax time.Duration // goroutines stall again and again, each for up to this time
}

// chooseConditions gives a world random conditions, before it has nodes.
func chooseConditions(w *World) {
	if !replay.Exact() {
		return
	}
	random := w.Random("conditions")
	c := conditions{
		driftMax: Pick(random, []float64{0, 0, 0, 0.004}),
		syncMax:  Pick(random, []time.Duration{0, 0, 2 * time.Millisecond, 10 * time.Millisecond}),
		stallMax: Pick(random, []time.Duration{0, 0, 5 * time.Millisecond, 40 * time.Millisecond}),
	}
	w.Eventf("conditions: clocks drift by up to %v %%, syncs take up to %v, goroutines stall for up to %v",
		100*c.driftMax, c.syncMax, c.stallMax)
	w.conditions = c
}

// drift returns the fraction of the time that a machine's clock gains.
func (c conditions) drift(random *rand.Rand) float64 { return c.driftMax * (2*random.Float64() - 1) }

// delaySync lets the sync of a file or directory take time. The holder of a mutex may wait here,
// which stops simulated time unless replay is exact. Otherwise only the log's data is delayed.
func (p *process) delaySync(op errorfs.Op) {
	if !replay.Exact() && (op.Kind != errorfs.OpFileSyncData || path.Base(path.Dir(op.Path)) != datadir.LogDir) {
		return
	}
	limit := max(p.world.conditions.syncMax, time.Duration(p.node.slowSyncs.Load()))
	if limit > 0 && !p.abandoned.Load() && (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData) {
		time.Sleep(limit/4 + rand.N(limit-limit/4)) // exact replay seeds the global generator
	}
}

// stallRepeatedly stalls one goroutine after the other, until the process ends. Without stalls,
// every goroutine would finish its work before the next packet or timer.
func (p *process) stallRepeatedly(limit time.Duration) {
	for {
		select {
		case <-p.ended:
			return
		case <-time.After(rand.N(4 * limit)):
			p.stall(1+rand.N(20), 1+rand.N(limit))
		}
	}
}

// stall stops the goroutine of the process's n-th next turn for some time.
func (p *process) stall(n int, duration time.Duration) {
	p.stalling.Lock()
	defer p.stalling.Unlock()
	p.goroutines.Stall(n, duration)
}
