package levels

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// start runs a Service that reads entry.Level on every node. made is the release that has created the
// data directories, and "" for 0.1.0.
func start(t *testing.T, c *groupstest.Cluster, level uint8, made string) (all []*Service) {
	c.Start(level)
	met := make(chan struct{})
	close(met)
	for _, n := range c.Nodes {
		dir, err := datadir.Open(nil, t.TempDir(), datadir.Program{Version: made, Level: entry.Level})
		groupstest.Must(t, err)
		t.Cleanup(func() {
			n.Tasks.Stop()
			groupstest.Must(t, dir.Close())
		})
		groupstest.Must(t, dir.Claim(datadir.Identity{NodeID: n.Self(), Groups: 1}))
		s := New(Options{
			Groups:        n.Set,
			Dir:           dir,
			Logger:        n.Log,
			Reads:         entry.Level,
			ClusterID:     n.ClusterID,
			Met:           met,
			Formed:        func() bool { return true },
			Bootstrapping: func() bool { return false },
		})
		n.Tasks.Start(s.Task())
		all = append(all, s)
	}
	return all
}

// report records the feature level that a node reads, and waits for the next checks.
func report(c *groupstest.Cluster, node, reads uint64) {
	c.Apply(groups.System, &entry.NodeAddress{Cluster: groupstest.ClusterID, Node: node, Address: "host:5672", Level: reads})
	time.Sleep(3 * levelInterval)
}

func atLevel(level uint64) func(*groupstest.Node) bool {
	return func(n *groupstest.Node) bool {
		return n.Level(groups.System) == level && n.Level(groupstest.Data) == level
	}
}

func TestANewClusterGetsTheLevelThatAllMembersReadAtOnce(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		start(t, c, 0, "test")
		report(c, 1, entry.Level)
		if !atLevel(0)(c.Nodes[0]) {
			t.Fatal("the level was raised before node 2 had reported")
		}
		report(c, 2, entry.Level-1)
		c.Await("the groups have the level of node 2", atLevel(entry.Level-1))
	})
}

func TestAnUpgradedClusterKeepsItsLevelUntilTheUpgradeIsFinished(t *testing.T) {
	const old = entry.Level - 1
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		s := start(t, c, old, "")[0]
		report(c, 1, entry.Level)
		report(c, 2, old)
		if err := s.FinishUpgrade(t.Context()); !errors.As(err, new(api.Conflict)) {
			t.Errorf("finishing while node 2 is older: %v", err)
		}
		if level, held := s.Of(groupstest.Data); level != old || !strings.HasPrefix(held, "node 2 ") {
			t.Errorf("the level is %d, because %q", level, held)
		}

		report(c, 2, entry.Level)
		u := s.Upgrade([]string{"a", "b"})
		if u.Level != old || u.At == nil || u.Readers[1].Version != "b" {
			t.Fatalf("after the last node's upgrade: %+v", u)
		}
		if left := time.Until(time.UnixMilli(*u.At)); left < downgradeWindow-time.Minute || left > downgradeWindow {
			t.Errorf("the level is raised in %v", left)
		}

		groupstest.Must(t, s.FinishUpgrade(t.Context()))
		c.Await("the groups have the new level", atLevel(entry.Level))
		if level := s.o.Dir.Identity().Level; level != entry.Level {
			t.Errorf("the data directory records the level %d", level)
		}
	})
}

func TestAPostponementOutlastsANodesDowngrade(t *testing.T) {
	const old, week = entry.Level - 1, 7 * 24 * time.Hour
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		s := start(t, c, old, "")[0]
		report(c, 1, entry.Level)
		report(c, 2, entry.Level)
		groupstest.Must(t, s.Postpone(t.Context(), week))
		report(c, 2, old)
		report(c, 2, entry.Level)
		due := core.Rise{Level: entry.Level, From: time.Now().UnixMilli()} // as if the usual day had passed
		groupstest.Must(t, s.groups.System().Raft().Control(entry.Append(nil, due.Command(s.o.ClusterID()))))
		time.Sleep(5 * levelInterval)
		if u := s.Upgrade(nil); u.Level != old || u.At == nil || time.Until(time.UnixMilli(*u.At)) < week-time.Minute {
			t.Fatalf("after the usual time: %+v", u)
		}
		groupstest.Must(t, s.FinishUpgrade(t.Context()))
		if err := s.Postpone(t.Context(), week); !errors.As(err, new(api.Conflict)) || s.Upgrade(nil).PostponedUntil != 0 {
			t.Errorf("postponing a finished upgrade: %v", err)
		}
	})
}

func TestADataGroupWatchesForStallsOnceItsLevelAllows(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		start(t, c, 0, "test")
		report(c, 1, entry.Level)
		c.Await("the group watches for stalls", func(n *groupstest.Node) (watches bool) {
			n.View(groupstest.Data, func(m *core.Machine) { watches = m.WatchesStalls() })
			return watches
		})
	})
}
