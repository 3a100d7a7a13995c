package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// DropLargePackets is the fault in which a wrong MTU stops large packets to a node, from it, or both.
func DropLargePackets(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() {
		own, peers := []string{n.Name}, peersOf(n)
		if random.IntN(4) == 0 {
			peers = []string{Pick(random, peers)}
		}
		return dropLargePackets(w, someDirections(random, own, peers)...)
	})
}

// DropLargePacketsBetweenSites is the fault in which the links between the sites have a wrong MTU.
func DropLargePacketsBetweenSites(w *World, random *rand.Rand) (end func()) {
	return dropLargePackets(w, someDirections(random, Names(w.Target().Nodes), Names(w.Target().Other().Nodes))...)
}

// LosePacketsAtNode is the fault in which the links between a node and its peers lose packets at random.
func LosePacketsAtNode(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() {
		return losePackets(w, random, someDirections(random, []string{n.Name}, peersOf(n))...)
	})
}

// LosePacketsInSite is the fault in which all paths within a site lose the same share of their packets.
func LosePacketsInSite(w *World, random *rand.Rand) (end func()) {
	names := Names(w.Target().Nodes)
	return losePackets(w, random, [2][]string{names, names})
}

// LosePacketsBetweenSites is the fault in which the links between the sites lose packets at random.
func LosePacketsBetweenSites(w *World, random *rand.Rand) (end func()) {
	return losePackets(w, random, someDirections(random, Names(w.Target().Nodes), Names(w.Target().Other().Nodes))...)
}

// HarmPathToWitness is the fault in which a site's path to the witness has a wrong MTU, loses packets, or is narrow.
func HarmPathToWitness(w *World, random *rand.Rand) (end func()) {
	site, witness := Names(w.Target().Nodes), []string{WitnessName}
	switch random.IntN(3) {
	case 0:
		return dropLargePackets(w, someDirections(random, site, witness)...)
	case 1:
		return losePackets(w, random, someDirections(random, site, witness)...)
	}
	return throttle(w, random, site, witness)
}

// someDirections returns one direction between two sets of machines, or both. Each lists the senders and the receivers.
func someDirections(random *rand.Rand, side, other []string) [][2][]string {
	out, back := [2][]string{side, other}, [2][]string{other, side}
	return Pick(random, [][][2][]string{{out}, {back}, {out, back}})
}

// harmPaths applies a harm to each path of the directions.
func harmPaths(w *World, what string, directions [][2][]string, harm func(from, to string) (lift func())) (end func()) {
	var lifts []func()
	for _, direction := range directions {
		w.Eventf("each path from %v to %v %s", direction[0], direction[1], what)
		for _, from := range direction[0] {
			for _, to := range direction[1] {
				if from != to {
					lifts = append(lifts, harm(from, to))
				}
			}
		}
	}
	return func() {
		w.Eventf("no path of %v %s any longer", directions, what)
		inTurn(lifts...)()
	}
}

func dropLargePackets(w *World, directions ...[2][]string) (end func()) {
	w.mtuNoticed.Store(time.Now().Add(35 * time.Second).Unix()) // enough for an idle path whose small packets are late too
	return harmPaths(w, "drops large packets", directions, func(from, to string) func() { return w.Network.LimitPackets(from, to, 1400) })
}

func losePackets(w *World, random *rand.Rand, directions ...[2][]string) (end func()) {
	percent := Pick(random, []int{5, 10, 20, 20})
	return harmPaths(w, fmt.Sprintf("loses %d %% of its packets", percent), directions, func(from, to string) func() {
		return w.Network.LosePackets(from, to, float64(percent)/100, random.Uint64())
	})
}

// mayMisjudge reports whether a status may be untrue, because a queue can grow or a wrong MTU is still new.
func (w *World) mayMisjudge() bool {
	farFromWitness := func(n *Node) bool { return w.Witness != nil && w.Witness.isBehindPoorPath(n) }
	return congested(w.Nodes()) || slices.ContainsFunc(w.Nodes(), farFromWitness) || time.Now().Unix() < w.mtuNoticed.Load()
}
