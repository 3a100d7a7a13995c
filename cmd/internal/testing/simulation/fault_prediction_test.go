package simulation

import (
	"math/rand/v2"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
)

// StopNodeThatMayStop is the fault in which a node is stopped if the cluster's may-stop check calls
// that safe. The clients must then be served.
func StopNodeThatMayStop(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() {
		var health api.Health
		if err := w.Operator.Get(n, "/health/may-stop", &health); err != nil || health.Reason == "single node cluster" {
			w.Eventf("%s is not stopped: %s (error: %v)", n.Name, health.Reason, err)
			return nothing
		}
		w.Eventf("%s says that it may stop", n.Name)
		return loseHarmlessly(n, (*Node).Stop, coveredByMayStop(n))
	})
}

// coveredByMayStop returns the workloads that must keep working if the may-stop check lets a node
// stop. It omits those that already lack a quorum in a group where the node has no vote, because
// the check ignores such groups.
func coveredByMayStop(n *Node) []Clients {
	w := n.world
	views := n.Site.views()
	for i := range views {
		views[i].groups = slices.DeleteFunc(views[i].groups, func(g api.Group) bool { return slices.Contains(g.Voters, n.Config.NodeID) })
	}
	return slices.DeleteFunc(slices.Clone(w.workloads), func(clients Clients) bool { return !w.hasQuorum(clients, views) })
}

// LoseNodeThatIsTolerated is the fault in which any node loses power if the status of some node
// says that a failure is tolerated. The clients must then be served.
func LoseNodeThatIsTolerated(w *World, random *rand.Rand) (end func()) {
	return harmNode(w, random, func(n *Node) func() {
		reporter := Pick(random, soundNodes(w))
		var status api.Status
		if err := w.Operator.Get(reporter, "/api/status", &status); err != nil || status.Quorum.Tolerates < 1 {
			w.Eventf("%s reports no tolerated failure: %s (error: %v)", reporter.Name, status.Summary, err)
			return nothing
		}
		w.Eventf("%s reports %d tolerated failures", reporter.Name, status.Quorum.Tolerates)
		return loseHarmlessly(n, (*Node).PowerOff, w.workloads)
	})
}

// loseHarmlessly ends a node's process, and waits for the progress of the workloads. The cluster's
// claims of failure tolerance exclude groups with the durability class "single", so their clients
// must progress only while they have a quorum. The same holds for all clients while a link or
// a disk is slow, because the claims say nothing about speed.
func loseHarmlessly(n *Node, how func(*Node), workloads []Clients) (end func()) {
	var groups []api.Group
	for _, v := range n.Site.views() { // a node that is still joining has no view
		groups = append(groups, v.groups...)
	}
	how(n)
	if n.world.mayMisjudge() {
		n.world.awaitProgressWithQuorum()
		return n.Start
	}
	for _, clients := range workloads {
		single := func(g api.Group) bool { return g.Class == string(placement.Single) && needs(clients, g.Group) }
		if !slices.ContainsFunc(groups, single) {
			clients.AwaitProgress()
		}
	}
	return n.Start
}
