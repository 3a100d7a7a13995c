package node

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication"
)

// joinAs adds a node without replicas of data groups to a cluster, with that cluster's settings for
// replication.
func joinAs(t *testing.T, member *Node, id uint64, site config.Config) *Node {
	t.Helper()
	c := settings(t, id)
	c.Join, c.Link = "http://"+address(member, protocolHTTP), site.Link
	c.LinkServeTokenFile = site.LinkServeTokenFile
	c.LinkFenceTokenFile = site.LinkFenceTokenFile
	c.LinkSource, c.LinkTokenFile = site.LinkSource, site.LinkTokenFile
	succeed(t, member.mover.SetBalance(t.Context(), false))
	succeed(t, member.groups.Node().Change(t.Context(), groups.System, replication.Add, id, c.Peer))
	n := start(t, c)
	ready(t, n)
	return n
}

// beginMove asks for a move of a replica, as an operator would.
func beginMove(t *testing.T, group uint64, from, to *Node) {
	t.Helper()
	eventually(t, "the move is accepted", func() bool {
		return to.mover.StartMove(t.Context(), group, from.cfg.NodeID, to.cfg.NodeID) == nil
	})
}

func moved(t *testing.T, group uint64, from *Node) {
	t.Helper()
	eventually(t, from.Name()+" discards its replica", func() bool { return from.groups.Status(group).Remote })
}

// replicated waits until the leader of each of the standby's groups has the state of the primary's.
func replicated(t *testing.T, primary, standby []*Node) {
	t.Helper()
	leader := func(nodes []*Node, g uint64) replication.Status {
		for _, n := range nodes {
			if n.groups.Leads(g) {
				return n.groups.Status(g)
			}
		}
		return replication.Status{}
	}
	for _, g := range primary[0].groups.All() {
		eventually(t, "the standby has everything", func() bool {
			a, b := leader(primary, g), leader(standby, g)
			return a.Applied > 0 && a.Applied == b.Position && a.Fingerprint == b.Fingerprint
		})
	}
}

// The standby knows only the primary's node that has no replicas, and has such a node itself.
func TestNodesWithoutReplicasSeedFeedAndSwitchOverTheSites(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := pair(t)
		relaying := a
		a.Link = "127.0.0.1:0"
		primary := []*Node{start(t, a)}
		ready(t, primary...)
		primary = append(primary, joinAs(t, primary[0], 2, relaying))
		large := strings.Repeat("x", 3<<20) // several chunks of a relayed snapshot
		send(t, dial(t, primary[0]), "work", large)

		b.Standby, b.LinkSeed = false, 1
		standby := []*Node{start(t, b)}
		ready(t, standby...)
		replicated(t, primary, standby)
		standby = append(standby, joinAs(t, standby[0], 2, b))
		group := nodetest.VhostOf(t, primary[0], "/").Group
		nodetest.Call(t, primary[0], "PUT", "/api/policies/%2F/sync",
			`{"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"sync"}}`, 201)
		eventually(t, "confirms wait", func() bool { return primary[1].groups.Link(group).Confirms == entry.GateUp })
		send(t, dial(t, primary[0]), "work", "relayed")
		beginMove(t, group, standby[0], standby[1])
		moved(t, group, standby[0])
		send(t, dial(t, primary[1]), "work", "moved")
		for _, n := range standby {
			eventually(t, n.Name()+" has a recovery point for every group", func() bool {
				for _, g := range n.site.Link().Groups {
					if g.CompleteAge == nil || *g.CompleteAge > 3 {
						return false
					}
				}
				return true
			})
		}

		p, err := standby[0].site.Switchover(t.Context(), api.Switchover{DrainSeconds: 1})
		if err != nil || !p.NothingCanMissing || len(p.Groups) != 3 {
			t.Fatalf("%+v, %v", p, err)
		}
		if want := standby[1].groups.Link(group).Position.Index; p.Groups[group].Position.Index != want {
			t.Errorf("the node without the replica reports the cut at %d, not %d", p.Groups[group].Position.Index, want)
		}
		c := dial(t, standby[0])
		for _, want := range []string{large, "relayed", "moved"} {
			if got := nodetest.Take(t, c, "work"); got != want {
				t.Fatalf("got %.20q, want %.20q", got, want)
			}
		}
		for _, g := range primary[0].groups.All() {
			eventually(t, "the fence is permanent", func() bool { return primary[0].groups.Link(g).Fence.By.Number > 0 })
		}
		cuts, err := standby[0].site.Cuts(primary[0].ClusterID())
		if err != nil || cuts[group].Here.Index+1 != standby[1].groups.Link(group).Since {
			t.Errorf("the cuts for a rewind: %+v, %v", cuts, err)
		}
	})
}

func TestAReplicaStaysUntilTheStandbyHasPassedTheStartOfTheNewLog(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := pair(t)
		gaining := a
		a.Link = "127.0.0.1:0"
		old := start(t, a)
		ready(t, old)
		next := joinAs(t, old, 2, gaining)
		standby := start(t, b)
		replicated(t, []*Node{old}, []*Node{standby})
		group := nodetest.VhostOf(t, old, "/").Group
		stop(t, standby)

		send(t, dial(t, old), "work", "only in the old log")
		beginMove(t, group, old, next)
		eventually(t, "the move waits for the standby", func() bool {
			_, text := ask(t, next, "/api/cluster/placement")
			return strings.Contains(text, "waiting for standby-")
		})
		for _, n := range []*Node{old, next} {
			if holds := n.groups.Node().Holds(); len(holds) != 1 || !holds[0].Holding {
				t.Errorf("%s: %+v", n.Name(), holds)
			}
		}

		standby = start(t, b) // the standby knows only a node that lacks the entries it needs
		moved(t, group, old)
		send(t, dial(t, next), "work", "only in the new log")
		replicated(t, []*Node{old, next}, []*Node{standby})
	})
}

// addVhost adds a group and a vhost that is placed in it, and returns the group.
func addVhost(t *testing.T, n *Node, name string) uint64 {
	t.Helper()
	group := len(n.groups.Data()) + 1
	succeed(t, n.mover.AddGroups(t.Context(), placement.DefaultRule, group))
	for i := 0; ; i++ { // a new vhost goes to a group with the fewest vhosts
		nodetest.Call(t, n, "PUT", nodetest.VhostPath(name), "{}", 201)
		if nodetest.VhostOf(t, n, name).Group == uint64(group) {
			return uint64(group)
		}
		nodetest.Call(t, n, "DELETE", nodetest.VhostPath(name), "", 204)
		nodetest.Call(t, n, "PUT", nodetest.VhostPath(fmt.Sprint(name, i)), "{}", 201)
	}
}

// The primary adds one Raft group that the standby replicates, and a second after replication has
// stopped. The promoted standby then adds two groups of its own.
func TestGroupsThatAreAddedAroundAFailoverAreReplicatedFencedAndRejoined(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := both(t)
		b.Standby, b.LinkSeed = false, 1
		former := start(t, a)
		ready(t, former)
		next := start(t, b)
		ready(t, next)
		change(t, former, `PUT /api/global-parameters/replication-mode {"value":{"link-confirm":"async"}}`)
		addVhost(t, former, "replicated")
		send(t, nodetest.InVhost(t, former, "replicated"), "work", "kept")
		replicated(t, []*Node{former}, []*Node{next})
		stop(t, next)
		unreplicated := addVhost(t, former, "unreplicated")
		stop(t, former)

		next = start(t, b)
		_, err := next.site.ForcePromote(t.Context())
		succeed(t, err)
		if got := nodetest.Take(t, nodetest.InVhost(t, next, "replicated"), "work"); got != "kept" {
			t.Fatalf("got %q", got)
		}
		former = start(t, a)
		eventually(t, "the group without a cut is fenced", func() bool { return former.groups.Link(unreplicated).Fence.By.Number > 0 })
		addVhost(t, next, "second")
		addVhost(t, next, "third")
		stop(t, next)
		next = start(t, b) // its new groups did not start from its initial snapshot
		ready(t, next)
		send(t, nodetest.InVhost(t, next, "third"), "work", "new")

		succeed(t, next.rejoin.Request(t.Context(), "test"))
		eventually(t, "the former primary accepts", func() bool { return accepts(former) })
		stop(t, former)
		former = start(t, a) // without an export
		eventually(t, "the rejoin is done", func() bool { return next.rejoin.Status().State == api.RejoinDone })
		if reason := next.rejoin.Status().Reason; !strings.Contains(reason, "[1 2 3 4] may have unreplicated messages") {
			t.Errorf("nothing was examined, and the rejoin says %q", reason)
		}
		replicated(t, []*Node{next}, []*Node{former})
	})
}

func TestNoClientEntersAGroupThatLacksTheGuardOfTheSystemGroup(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	guard := func(group uint64) {
		cmd := &entry.LinkGuard{Cluster: n.ClusterID(), Guard: entry.Guard{Number: 1, Standby: "other"}, Reader: "standby-other"}
		succeed(t, n.groups.CommitLocal(t.Context(), group, cmd, func() bool { return n.groups.Link(group).Guard.Holds() }))
	}
	succeed(t, n.mover.AddGroups(t.Context(), placement.DefaultRule, 3))
	n.runner.Stop() // ends the driver, which would repair the guards
	guard(groups.System)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if n.site.Enter(ended, 3) == nil && !n.groups.Link(3).Guard.Holds() {
		t.Error("a client enters a group that would confirm without the standby")
	}
	guard(3)
	succeed(t, n.site.Enter(ended, 3))
}
