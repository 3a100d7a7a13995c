package simulation

import (
	"math/rand/v2"
	"time"
)

// DropLargePackets is the fault in which a wrong MTU stops large packets to a node, from it, or both.
func DropLargePackets(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() {
		own, peers := []string{n.Name}, peersOf(n)
		if random.IntN(4) == 0 {
			peers = []string{Pick(random, peers)}
		}
		out, back := [2][]string{own, peers}, [2][]string{peers, own}
		return dropLargePackets(w, Pick(random, [][][2][]string{{out}, {back}, {out, back}})...)
	})
}

// dropLargePackets applies a wrong MTU to each direction, which lists the senders and the receivers.
func dropLargePackets(w *World, directions ...[2][]string) (end func()) {
	w.mtuNoticed.Store(time.Now().Add(20 * time.Second).Unix())
	var lifts []func()
	for _, direction := range directions {
		w.Eventf("no large packet passes from %v to %v", direction[0], direction[1])
		for _, from := range direction[0] {
			for _, to := range direction[1] {
				lifts = append(lifts, w.Network.LimitPackets(from, to, 1400))
			}
		}
	}
	return func() {
		w.Eventf("large packets pass again on %v", directions)
		inTurn(lifts...)()
	}
}

// mayMisjudge reports whether a status may be untrue, because a queue can grow or a wrong MTU is still new.
func (w *World) mayMisjudge() bool {
	return congested(w.Nodes()) || time.Now().Unix() < w.mtuNoticed.Load()
}
