package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// ThrottleNode is the fault in which the links between a node and its peers have little bandwidth.
func ThrottleNode(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() { return throttle(w, random, []string{n.Name}, peersOf(n)) })
}

// ThrottleSites is the fault in which the links between the sites have little bandwidth.
func ThrottleSites(w *World, random *rand.Rand) (end func()) {
	return throttle(w, random, Names(w.Target().Nodes), Names(w.Target().Other().Nodes))
}

// throttle limits the bandwidth between two sets of machines, in one direction or in both. The
// lowest limits are below the workloads' traffic, and the highest delay only bursts.
func throttle(w *World, random *rand.Rand, side, other []string) (end func()) {
	bytesPerSecond := 2 << 10 << random.IntN(6)
	what := fmt.Sprintf("carries only %d bytes per second", bytesPerSecond)
	return harmPaths(w, what, someDirections(random, side, other), func(from, to string) func() {
		return w.Network.LimitBandwidth(from, to, bytesPerSecond)
	})
}

// carries reports whether a path is open, has its full bandwidth, and neither node is slow. A throttled path may be as
// useless as a cut one, because its queue can grow until every request times out.
func (w *World) carries(from, to *Node) bool {
	return w.Network.Reaches(from.Name, to.Name) && !w.Network.Limited(from.Name, to.Name) && !from.slow() && !to.slow()
}

// congested reports whether one of the nodes has a slow disk, or a narrow or lossy path to another of
// them. A growing queue can then make a status untrue at any moment, however long ago the fault
// began. Such a node can also stay a leader, with a slow disk for about 20 s, and so slow down a
// healthy majority.
func congested(nodes []*Node) bool {
	return slices.ContainsFunc(nodes, func(from *Node) bool {
		limited := func(to *Node) bool { return from.world.Network.Limited(from.Name, to.Name) }
		return from.slowSyncs.Load() > 0 || slices.ContainsFunc(nodes, limited)
	})
}
