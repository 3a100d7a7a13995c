package simulation

import (
	"math/rand/v2"
	"sync"
	"testing"
	"time"
)

// restartAtRandom stops and starts the node up to two times, and may leave it stopped. With emptied, its first stop
// costs the node its data.
func (n *Node) restartAtRandom(random *rand.Rand, emptied bool) {
	// Short gaps make the nodes' stops and starts overlap. Long ones let the cluster notice each.
	gaps := []time.Duration{100 * time.Millisecond, 2 * time.Second, 3 * noticeTime}
	for range random.IntN(5) {
		time.Sleep(Between(random, 0, Pick(random, gaps)))
		if !n.Running() {
			n.Start()
			continue
		}
		n.Stop()
		if emptied {
			n.replaceDisk()
			emptied = false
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
		var emptied *Node
		reconnect := nothing
		switch random.IntN(4) {
		case 0:
			emptied = Pick(random, only.Site.without(only))
		case 1:
			apart := only.Site.without(Pick(random, nodes))
			reconnect = partition(w, []string{apart[0].Name}, []string{apart[1].Name})
			time.Sleep(3 * noticeTime) // the partition itself may close clients
		}
		if random.IntN(2) == 0 {
			Pick(random, nodes).holdJob(vhost)
		}
		at.wantNoLossOf(Pick(random, []eventsOpener{(*Node).openUnconfirmed, (*Node).openPresettled}), vhost, func() {
			var restarting sync.WaitGroup
			for _, n := range nodes {
				restarting.Go(func() { n.restartAtRandom(w.Random("restarts of "+n.Name), n == emptied) })
			}
			restarting.Wait()
			time.Sleep(2 * noticeTime)
			reconnect()
		})
	})
}
