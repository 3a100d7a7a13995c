package simulation

import (
	"math/rand/v2"
	"sync"
	"testing"
	"time"
)

// restartAtRandom stops and starts the node up to two times, and may leave it stopped.
func (n *Node) restartAtRandom(random *rand.Rand) {
	// Short gaps make the nodes' stops and starts overlap. Long ones let the cluster notice each.
	gaps := []time.Duration{100 * time.Millisecond, 2 * time.Second, 3 * noticeTime}
	for range random.IntN(5) {
		time.Sleep(Between(random, 0, Pick(random, gaps)))
		if n.Running() {
			n.Stop()
		} else {
			n.Start()
		}
	}
}

func TestNoOrderOfStopsAndStartsLosesAnUnconfirmedPublish(t *testing.T) {
	Run(t, 3, func(w *World) {
		random := w.Random("stops")
		only, _ := startWithOnlyReplica(w, Pick(random, []float64{10, 30}))
		nodes := only.Site.Nodes
		vhost, at := Pick(random, []string{"", "single"}), Pick(random, nodes)
		w.Eventf("the publisher uses the vhost %q at %s; %s has the only replica of \"single\"", vhost, at.Name, only.Name)
		if random.IntN(2) == 0 {
			Pick(random, nodes).holdJob(vhost)
		}
		at.wantNoLossOf(Pick(random, []eventsOpener{(*Node).openUnconfirmed, (*Node).openPresettled}), vhost, func() {
			var restarting sync.WaitGroup
			for _, n := range nodes {
				restarting.Go(func() { n.restartAtRandom(w.Random("restarts of " + n.Name)) })
			}
			restarting.Wait()
		})
	})
}
