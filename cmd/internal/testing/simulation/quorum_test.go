package simulation

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
)

// confined are Clients that need only the system group and some data groups.
type confined interface {
	// Groups returns the data groups, or nil for all.
	Groups() []uint64
}

// groupsNeededBy returns the data groups of a vhost, or nil if they are not known.
func (w *World) groupsNeededBy(vhost api.Vhost) []uint64 {
	if w.vhostsMove || vhost.Group == 0 {
		return nil
	}
	return dataGroupsOf(vhost)
}

// needs reports whether the clients depend on a group.
func needs(clients Clients, group uint64) bool {
	c, ok := clients.(confined)
	return !ok || c.Groups() == nil || group == placement.SystemGroup || slices.Contains(c.Groups(), group)
}

// view is the groups as one node reports them.
type view struct {
	node   *Node
	groups []api.Group
}

// sound reports whether the node has a running process and a working disk.
func (n *Node) sound() bool {
	return n.Running() && !n.diskFull.Load() && !n.diskFails.Load() && !n.slow()
}

// slow reports whether the node is paused or starved, or has a slow disk.
func (n *Node) slow() bool {
	return n.paused.Load() != nil || n.starved.Load() || n.slowSyncs.Load() > 0
}

// views returns the views of the site's sound nodes that answer.
func (s *Site) views() (views []view) {
	for _, n := range s.Nodes {
		v := view{node: n}
		if n.sound() && s.world.Operator.Get(n, "/api/groups", &v.groups) == nil {
			views = append(views, v)
		}
	}
	return views
}

func (w *World) awaitProgress() {
	for _, clients := range w.workloads {
		clients.AwaitProgress()
	}
}

// awaitProgressWithQuorum waits for the progress of each workload whose groups have a quorum.
func (w *World) awaitProgressWithQuorum() {
	if twoSites(w) {
		if w.pairMustServe() {
			w.awaitProgress()
		}
		return
	}
	views := w.Sites[0].views()
	for i, clients := range w.workloads {
		if w.hasQuorum(clients, views) {
			clients.AwaitProgress()
		} else {
			w.Eventf("workload number %d has no connected quorum", i+1)
		}
	}
	awaitEndOfCancelledMoves(w.Sites[0])
}

// hasQuorum reports whether some of the nodes all reach each other, and are a majority in every
// group that the clients need.
func (w *World) hasQuorum(clients Clients, views []view) bool {
	return len(w.quorums(clients, views)) > 0
}

// quorums returns every set of nodes that all reach each other, and are a majority in each group
// that the clients need. Nil clients need all groups. A congested site has no such set.
func (w *World) quorums(clients Clients, views []view) (all [][]view) {
	if len(views) > 0 && congested(views[0].node.Site.Nodes) {
		return nil
	}
	for subset := 1; subset < 1<<len(views); subset++ {
		var members []view
		for i, v := range views {
			if subset>>i&1 == 1 {
				members = append(members, v)
			}
		}
		if w.connected(members) && majorityFor(clients, members) {
			all = append(all, members)
		}
	}
	return all
}

func (w *World) connected(members []view) bool {
	for _, from := range members {
		for _, to := range members {
			if !w.carries(from.node, to.node) {
				return false
			}
		}
	}
	return true
}

// majorityFor reports whether the members are a majority by the view of each. In Raft's joint
// configuration, a group needs a majority of its outgoing voters too.
func majorityFor(clients Clients, members []view) bool {
	for _, v := range members {
		for _, g := range v.groups {
			ofOutgoing := len(g.OutgoingVoters) == 0 || areMajority(members, g.OutgoingVoters, g.Class)
			if needs(clients, g.Group) && !(ofOutgoing && areMajority(members, g.Voters, g.Class)) {
				return false
			}
		}
	}
	return true
}

// areMajority reports whether the members are a majority of the voters. A replica of the memory
// class has no vote after a reboot, until it has caught up. Neither has a replica with lost state.
func areMajority(members []view, voters []uint64, class string) bool {
	votes := 0
	for _, m := range members {
		if slices.Contains(voters, m.node.Config.NodeID) && !m.node.lostState && (!defersSyncs(class) || !m.node.rebooted) {
			votes++
		}
	}
	return votes > len(voters)/2
}

func TestOnlyAJointConfigurationExcusesAMajorityWithoutALeader(t *testing.T) {
	for _, outgoing := range [][]uint64{nil, {1, 3, 4}} {
		groups := []api.Group{{Group: 1, Voters: []uint64{1, 2, 3}, Learners: []uint64{4}, OutgoingVoters: outgoing}}
		members := []view{{new(Node), groups}, {new(Node), groups}}
		members[0].node.Config.NodeID = 1
		members[1].node.Config.NodeID = 2
		if got := majorityFor(nil, members); got != (outgoing == nil) {
			t.Errorf("with the outgoing voters %v, nodes 1 and 2 count as a quorum: %v", outgoing, got)
		}
	}
}
