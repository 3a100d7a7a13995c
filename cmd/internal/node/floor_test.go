package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// startAtLevel starts a node that knows no floor, and so writes the data of an older release.
func startAtLevel(t *testing.T, c config.Config, level uint64) *Node {
	t.Helper()
	o := options(t, c)
	o.Newer -= entry.Level - level // the sum with entry.Level wraps around
	o.TuneRaft = func(o *replication.Options) {
		o.Codec.NodeUp = func(_, node, nonce uint64) []byte { return entry.Append(nil, &entry.NodeUp{Node: node, Nonce: nonce}) }
	}
	n := startWith(t, o)
	ready(t, n)
	for _, g := range n.groups.All() { // only a new cluster begins at its nodes' level
		succeed(t, n.groups.Propose(g, entry.Append(nil, &entry.LevelRaise{Level: uint8(level)})))
	}
	raised(t, level, n)
	return n
}

// restartedFenced replaces an older node by a current one, which finds its groups fenced.
func restartedFenced(t *testing.T, older *Node) *Node {
	level := older.groups.Level(groups.System)
	stop(t, older)
	n := start(t, older.cfg)
	eventually(t, "the node is registered", func() bool { return n.formed.Load() })
	raised(t, level, n)
	return n
}

// waysToServe has every way in which the data of an older primary comes to serve clients, except for a restore, which is
// a promotion. Each returns the serving node.
var waysToServe = map[string]func(t *testing.T, older *Node, standby config.Config) *Node{
	"restart": func(t *testing.T, older *Node, _ config.Config) *Node {
		stop(t, older)
		return start(t, older.cfg)
	},
	"promotion": func(t *testing.T, older *Node, c config.Config) *Node {
		n := start(t, c)
		ready(t, n)
		follows(t, older, n)
		stop(t, older)
		succeed(t, errorOf(n.site.ForcePromote(t.Context())))
		return n
	},
	"revival": func(t *testing.T, older *Node, _ config.Config) *Node {
		succeed(t, errorOf(older.site.Switch().Fence(t.Context(), fenceAt(t, older))))
		n := restartedFenced(t, older)
		succeed(t, standby.Revive(t.Context(), n.groups, 0))
		return n
	},
	"cancelled switchover": func(t *testing.T, older *Node, _ config.Config) *Node {
		d := wire.Drain{Standby: "another", Cluster: older.ClusterID(), Switch: "switchover"}
		eventually(t, "the cluster is fenced", func() bool {
			a, _ := older.site.Switch().Drain(t.Context(), d)
			return a.State == "fenced"
		})
		n := restartedFenced(t, older)
		d.Cancelled = true
		succeed(t, errorOf(n.site.Switch().Drain(t.Context(), d)))
		return n
	},
}

func TestNoClientIsServedBelowTheFloor(t *testing.T) {
	for way, serve := range waysToServe {
		for _, level := range []uint64{1, feature.Floor - 1} {
			t.Run(fmt.Sprint(way, " at level ", level), func(t *testing.T) {
				simulate(t, func(t *testing.T) {
					from, to := pair(t)
					older := startAtLevel(t, from, level)
					conn := dial(t, older)
					send(t, conn, "work", "kept")
					succeed(t, conn.Close())

					n := serve(t, older, to)
					ready(t, n)
					for _, g := range n.groups.All() {
						if now := n.groups.Level(g); now != feature.Floor {
							t.Errorf("group %d serves at level %d", g, now)
						}
					}
					if body := take(t, dial(t, n), "work"); body != "kept" {
						t.Errorf("got %q", body)
					}
				})
			})
		}
	}
}

// The nodes simulate a newer release, so that the floor alone is not enough.
func TestANewClusterHasTheNewestLevelAsSoonAsItIsReady(t *testing.T) {
	simulate(t, func(t *testing.T) {
		all := []config.Config{settings(t, 1), settings(t, 2), settings(t, 3)}
		for i := range all {
			all[i].Cluster = fmt.Sprintf("1=%s,2=%s,3=%s", all[0].Peer, all[1].Peer, all[2].Peer)
		}
		first, second := startNewer(t, all[0]), startNewer(t, all[1])
		third := startNewer(t, all[2])
		ready(t, first, second)
		stop(t, third)
		for _, g := range first.groups.All() {
			if level := first.groups.Level(g); level != newest {
				t.Errorf("group %d serves at level %d", g, level)
			}
		}
		time.Sleep(time.Second) // for the nodes' reports
		_, upgrade := nodetest.Ask(t, first, "/api/upgrade")
		_, nodes := nodetest.Ask(t, first, "/api/nodes")
		if !strings.Contains(upgrade, `"held_by":[]`) || strings.Contains(nodes, "outdated") {
			t.Errorf("the missing node is taken for an older one: %s %s", upgrade, nodes)
		}
	})
}

// Sidecars tell deployments apart by this id, and simulated time gives both clusters the same timestamps.
func TestClustersThatAreFoundedAtTheSameMomentAreDifferentDeployments(t *testing.T) {
	ids := map[string]bool{}
	for range 2 {
		simulate(t, func(t *testing.T) {
			n := serving(t, settings(t, 1))
			n.groups.View(groups.System, func(m *core.View) { ids[m.Deployment()] = true })
		})
	}
	if len(ids) != 2 || ids[""] {
		t.Errorf("the ids are %v", ids)
	}
}
