package simulation

import (
	"math/rand/v2"
	"slices"
	"time"
)

// suddenEnds are the ways in which a process ends without a warning.
var suddenEnds = []func(*Node){(*Node).Kill, (*Node).Crash, (*Node).PowerOff}

// LoseSite is the fault in which all nodes of a site end at once.
func LoseSite(w *World, random *rand.Rand) (end func()) { return w.Target().lose(random) }

func (s *Site) lose(random *rand.Rand) (end func()) {
	how := Pick(random, suddenEnds)
	nodes := slices.DeleteFunc(slices.Clone(s.Nodes), func(n *Node) bool { return !n.sound() })
	for _, n := range nodes {
		how(n)
	}
	// A node with a bad disk is restarted by the disk fault, so here it only loses its network.
	heal := s.world.Network.Partition(Names(s.Running()), append(Names(s.world.Nodes()), WitnessName, "clients"))
	return func() {
		heal()
		for _, n := range nodes {
			n.Start()
		}
	}
}

// fade disconnects the other site's nodes from this site one by one, so that their groups stop
// replicating at different moments. It returns the function that reconnects them.
func (s *Site) fade(random *rand.Rand) (heal func()) {
	var heals []func()
	others := Names(s.Other().Nodes)
	for _, i := range random.Perm(len(others)) {
		time.Sleep(Between(random, 0, time.Second/time.Duration(len(others))))
		heals = append(heals, partition(s.world, Names(s.Nodes), others[i:i+1]))
	}
	return inTurn(heals...)
}

// inTurn returns a function that calls the given ones.
func inTurn(steps ...func()) func() {
	return func() {
		for _, step := range steps {
			step()
		}
	}
}

// IsolateSite is the fault in which a site loses the other and the witness, and keeps its clients.
func IsolateSite(w *World, _ *rand.Rand) (end func()) { return w.Target().isolate() }

func (s *Site) isolate() (end func()) {
	return partition(s.world, Names(s.Nodes), append(Names(s.Other().Nodes), WitnessName))
}

// CutSites is the fault in which the sites lose each other, and both keep the witness.
func CutSites(w *World, _ *rand.Rand) (end func()) {
	return partition(w, Names(w.Sites[0].Nodes), Names(w.Sites[1].Nodes))
}

// CutSitesOneWay is the fault in which no data of one site reaches the other.
func CutSitesOneWay(w *World, _ *rand.Rand) (end func()) {
	from := w.Target()
	w.Eventf("the path from site %s to the other is cut", from.Name)
	var heals []func()
	from.eachRemotePath(func(local, remote string) { heals = append(heals, w.Network.Cut(local, remote)) })
	return func() {
		w.Eventf("the path from site %s to the other is open again", from.Name)
		inTurn(heals...)()
	}
}

// CutNodeFromOtherSite is the fault in which one node has no path to the other site.
func CutNodeFromOtherSite(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() { return partition(w, []string{n.Name}, Names(n.Site.Other().Nodes)) })
}

// DelaySites is the fault in which data between the sites is slow in both directions.
func DelaySites(w *World, random *rand.Rand) (end func()) {
	set := func(delay time.Duration) {
		w.Eventf("data between the sites takes %v", delay)
		for _, s := range w.Sites {
			s.eachRemotePath(func(local, remote string) { w.Network.SetDelay(local, remote, delay) })
		}
	}
	set(Between(random, 20*time.Millisecond, 200*time.Millisecond))
	return func() { set(remoteDelay) }
}

// eachRemotePath calls f for each node of the site and each node of the other.
func (s *Site) eachRemotePath(f func(local, remote string)) {
	for _, local := range s.Nodes {
		for _, remote := range s.Other().Nodes {
			f(local.Name, remote.Name)
		}
	}
}
