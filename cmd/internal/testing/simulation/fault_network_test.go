package simulation

import (
	"math/rand/v2"
	"slices"
	"time"
)

// CutOneWay is the fault in which one node of the target site no longer reaches another, which
// still reaches it.
func CutOneWay(w *World, random *rand.Rand) (end func()) {
	names := Names(w.Target().Nodes)
	from := Pick(random, names)
	to := Pick(random, slices.DeleteFunc(names, func(name string) bool { return name == from }))
	w.Eventf("the path from %s to %s is cut", from, to)
	heal := w.Network.Cut(from, to)
	return func() {
		w.Eventf("the path from %s to %s is open again", from, to)
		heal()
	}
}

// peersOf returns the names of the other nodes of a node's site.
func peersOf(n *Node) []string {
	return slices.DeleteFunc(Names(n.Site.Nodes), func(name string) bool { return name == n.Name })
}

// partition cuts two sets of machines off from each other.
func partition(w *World, side, other []string) (end func()) {
	w.Eventf("%v is cut off from %v", side, other)
	heal := w.Network.Partition(side, other)
	return func() {
		w.Eventf("%v is connected to %v again", side, other)
		heal()
	}
}

// IsolateNode is the fault in which a node loses its peers, and keeps its clients.
func IsolateNode(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() { return partition(w, []string{n.Name}, peersOf(n)) })
}

// SplitSite is the fault in which the target site falls into two parts.
func SplitSite(w *World, random *rand.Rand) (end func()) {
	names := Names(w.Target().Nodes)
	random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	return partition(w, names[:len(names)/2], names[len(names)/2:])
}

// CutPair is the fault in which two nodes lose each other, and both reach the rest.
func CutPair(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() { return partition(w, []string{n.Name}, []string{Pick(random, peersOf(n))}) })
}

// CutOneDirectionOfNode is the fault in which a node either hears no peer, or no peer hears it.
func CutOneDirectionOfNode(w *World, random *rand.Rand) (end func()) {
	incoming := random.IntN(2) == 0
	return harmNode(w, random, func(n *Node) func() {
		w.Eventf("one direction between %s and its peers is cut; incoming: %v", n.Name, incoming)
		var heals []func()
		for _, peer := range peersOf(n) {
			if incoming {
				heals = append(heals, w.Network.Cut(peer, n.Name))
			} else {
				heals = append(heals, w.Network.Cut(n.Name, peer))
			}
		}
		return func() {
			w.Eventf("both directions between %s and its peers are open again", n.Name)
			for _, heal := range heals {
				heal()
			}
		}
	})
}

// DelayNode is the fault in which data between a node and its peers is slow in both directions.
func DelayNode(w *World, random *rand.Rand) (end func()) {
	slow := Between(random, 5*time.Millisecond, 150*time.Millisecond)
	return harmNode(w, random, func(n *Node) func() {
		set := func(delay time.Duration) {
			w.Eventf("data between %s and its peers takes %v", n.Name, delay)
			for _, peer := range peersOf(n) {
				w.Network.SetDelay(n.Name, peer, delay)
				w.Network.SetDelay(peer, n.Name, delay)
			}
		}
		set(slow)
		return func() { set(localDelay) }
	})
}

// ResetConnections is the fault in which a node's connections to its peers and clients break once.
func ResetConnections(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() {
		w.Eventf("the connections of %s are reset", n.Name)
		for _, other := range append(peersOf(n), "clients") {
			w.Network.Reset(n.Name, other)
		}
		return nothing
	})
}

// FlapPeerConnections is the fault in which the connections within a site break several times while
// they carry data. Clients keep their connections, so no reconnect repairs a lost frame.
func FlapPeerConnections(w *World, random *rand.Rand) (end func()) {
	s := w.Target()
	setDelayWithin(s, Between(random, 20*time.Millisecond, 60*time.Millisecond))
	defer setDelayWithin(s, localDelay)
	for range 5 {
		time.Sleep(Between(random, 100*time.Millisecond, 600*time.Millisecond))
		n := Pick(random, s.Nodes)
		w.Eventf("the connections between %s and its peers are reset", n.Name)
		for _, peer := range peersOf(n) {
			w.Network.Reset(n.Name, peer)
		}
	}
	return nothing
}
