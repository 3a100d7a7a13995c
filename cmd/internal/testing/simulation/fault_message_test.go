package simulation

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// messageTimeout is how long a fault waits for its message.
const messageTimeout = 3 * time.Second

// CrashAfterVote is the fault in which a node crashes just after it has granted a vote or, less
// often, asked for one. The operator causes the election.
func CrashAfterVote(w *World, random *rand.Rand) (end func()) {
	if random.IntN(3) == 0 {
		crashInElection(w, random, "vote request", raftVoteRequest)
	} else {
		crashInElection(w, random, "vote", raftVote)
	}
	return nothing
}

func crashInElection(w *World, random *rand.Rand, name string, m message) (victim *Node) {
	at, g := someGroup(w, random, func(g api.Group) bool { return len(g.Voters) > 1 })
	if at == nil {
		return nil
	}
	followers := slices.DeleteFunc(g.Voters, func(id uint64) bool { return id == g.Leader })
	transfer := request(http.MethodPost, "/api/cluster/transfer-leader", api.Transfer{Group: g.Group, ID: Pick(random, followers)})
	return crashAfter(w, soundNodes(w), m, 0, func() {
		operate(w, random, fmt.Sprintf("cause a %s in group %d", name, g.Group), []*Node{at}, once(transfer))
	})
}

// CrashAfterAcknowledgement is the fault in which a node crashes just after it has acknowledged
// entries or, if a replica can move, a snapshot.
func CrashAfterAcknowledgement(w *World, random *rand.Rand) (end func()) {
	if random.IntN(2) == 0 || crashInMove(w, random, random.IntN(2) == 0) == nil {
		crashInTraffic(w, random, soundNodes(w), "an acknowledgement of entries", raftAcknowledgement())
	}
	return nothing
}

// crashInMove moves a replica, and crashes its new node when that has either received the snapshot,
// or installed it.
func crashInMove(w *World, random *rand.Rand, installed bool) (victim *Node) {
	targets := func(g api.Group) []*Node {
		return slices.DeleteFunc(replicaHolders(w.Target()), func(n *Node) bool {
			return !n.sound() || slices.Contains(g.Voters, n.Config.NodeID) || slices.Contains(g.Learners, n.Config.NodeID)
		})
	}
	at, g := someGroup(w, random, func(g api.Group) bool { return len(g.Voters) > 0 && len(targets(g)) > 0 })
	if at == nil {
		return nil
	}
	to := Pick(random, targets(g))
	move := api.NewMove{Group: g.Group, From: Pick(random, g.Voters), To: to.Config.NodeID}
	m := snapshotReceipt
	if installed {
		m = raftAcknowledgement(g.Group)
	}
	return crashAfter(w, []*Node{to}, m, 0, func() {
		name := fmt.Sprintf("cause a snapshot by the move %+v; the crash follows its installation: %v", move, installed)
		operate(w, random, name, []*Node{at}, once(request(http.MethodPost, "/api/cluster/moves", move)))
	})
}

// CrashAfterReply is the fault in which a node crashes just after a confirm, or just after any
// write to a client.
func CrashAfterReply(w *World, random *rand.Rand) (end func()) {
	if random.IntN(2) == 0 || crashInTraffic(w, random, soundNodesOfAllSites(w), "a confirm", publisherConfirm) == nil {
		crashInTraffic(w, random, soundNodesOfAllSites(w), "a reply to a client", clientReply)
	}
	return nothing
}

// CrashAfterPosition is the fault in which a node of the standby crashes just after it has reported
// its position to the primary.
func CrashAfterPosition(w *World, random *rand.Rand) (end func()) {
	crashInTraffic(w, random, soundNodesOfAllSites(w), "a standby's position", standbyPosition)
	return nothing
}

// CrashAfterWitnessWrite is the fault in which a node crashes just after it has sent a write to the
// witness, so that it never learns the result.
func CrashAfterWitnessWrite(w *World, _ *rand.Rand) (end func()) {
	w.Eventf("a crash will follow a write to the witness")
	crashAfter(w, soundNodesOfAllSites(w), witnessWrite, 0, nothing)
	return nothing
}

// crashInTraffic crashes a node after one of the next messages of a kind that needs no provocation.
func crashInTraffic(w *World, random *rand.Rand, nodes []*Node, name string, m message) (victim *Node) {
	w.Eventf("a crash will follow %s", name)
	return crashAfter(w, nodes, m, random.IntN(4), nothing)
}

func soundNodesOfAllSites(w *World) []*Node {
	return slices.DeleteFunc(w.Nodes(), func(n *Node) bool { return !n.sound() })
}

// someGroup returns a sound node of the target site, and a suitable group as that node reports it.
// The node is nil if there is no such group.
func someGroup(w *World, random *rand.Rand, suitable func(api.Group) bool) (at *Node, g api.Group) {
	views := w.Target().views()
	if len(views) == 0 {
		return nil, g
	}
	v := Pick(random, views)
	groups := slices.DeleteFunc(v.groups, func(g api.Group) bool { return !suitable(g) })
	if len(groups) == 0 {
		return nil, g
	}
	return v.node, Pick(random, groups)
}
