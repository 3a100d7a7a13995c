package simulation

import (
	"math/rand/v2"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func exactReplay(*World) bool { return replay.Exact() }

// PauseNode is the fault in which a node's process stands still, as after SIGSTOP or during the
// migration of its virtual machine. Its connections stay open, and its clock keeps running.
func PauseNode(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, (*Node).freeze)
}

func (n *Node) freeze() (thaw func()) {
	p := n.process
	n.world.Eventf("%s is paused", n.Name)
	n.paused.Store(p)
	p.goroutines.Pause()
	return func() {
		n.world.Eventf("%s continues", n.Name)
		p.resume()
	}
}

// StallGoroutines is the fault in which single goroutines of a node stand still for longer than
// its timeouts, one after the other, while the rest of the node runs.
func StallGoroutines(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() {
		for range 3 {
			duration := Between(random, 0, Pick(random, []time.Duration{300 * time.Millisecond, 4 * time.Second}))
			w.Eventf("a goroutine of %s stalls for %v", n.Name, duration)
			n.process.stall(1+random.IntN(100), duration)
		}
		return nothing
	})
}

// SlowDisk is the fault in which every sync of a node takes long.
func SlowDisk(w *World, random *rand.Rand) (end func()) {
	limit := 100 * time.Millisecond << random.IntN(6)
	return harmNode(w, random, func(n *Node) func() {
		w.Eventf("each sync of %s takes up to %v", n.Name, limit)
		n.slowSyncs.Store(int64(limit))
		return func() {
			n.slowSyncs.Store(0)
			time.Sleep(limit) // a sync that has begun stays slow, and can still take the node out of service
			w.Eventf("the disk of %s is fast again", n.Name)
		}
	})
}
