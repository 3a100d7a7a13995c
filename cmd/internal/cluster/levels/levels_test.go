package levels

import (
	"errors"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// The tests upgrade a cluster from the floor to the level after it.
const old, next = feature.Floor, feature.Floor + 1

// start runs a Service that reads the next level on every node.
func start(t *testing.T, c *groupstest.Cluster) (all []*Service) {
	c.Start()
	for _, n := range c.Nodes {
		dir, err := datadir.Open(nil, t.TempDir(), datadir.Program{Level: next})
		groupstest.Must(t, err)
		t.Cleanup(func() {
			n.Tasks.Stop()
			groupstest.Must(t, dir.Close())
		})
		groupstest.Must(t, dir.Claim(datadir.Identity{NodeID: n.Self(), Groups: 1}))
		s := New(Options{
			Groups:    n.Set,
			Dir:       dir,
			Logger:    n.Log,
			Reads:     next,
			ClusterID: n.ClusterID,
			Formed:    func() bool { return true },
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

func TestAMemberThatIsDownHoldsOnlyALaterLevelBack(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		s := start(t, c)[0]
		report(c, 1, next)
		report(c, 2, old-1)
		if level, held := s.MembersLevel(), s.Upgrade(nil).HeldBy; level != old || len(held) != 1 {
			t.Errorf("the members read %d, and %q hold the level back", level, held)
		}
		rise := entry.AppendBatch(entry.AppendHeader(nil, 1), 1, 0, 0, entry.Append(nil, &entry.LevelRaise{Level: old}))
		groupstest.Must(t, s.Readable(rise))
	})
}

func TestAnUpgradedClusterKeepsItsLevelUntilTheUpgradeIsFinished(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		s := start(t, c)[0]
		report(c, 1, next)
		report(c, 2, old)
		if err := s.FinishUpgrade(t.Context()); !errors.As(err, new(api.Conflict)) {
			t.Errorf("finishing while node 2 is older: %v", err)
		}

		report(c, 2, next)
		u := s.Upgrade([]string{"a", "b"})
		if u.Level != old || u.At == nil || u.Readers[1].Version != "b" {
			t.Fatalf("after the last node's upgrade: %+v", u)
		}
		if left := time.Until(time.UnixMilli(*u.At)); left < downgradeWindow-time.Minute || left > downgradeWindow {
			t.Errorf("the level is raised in %v", left)
		}

		groupstest.Must(t, s.FinishUpgrade(t.Context()))
		c.Await("the groups have the new level", atLevel(next))
		if level := s.o.Dir.Identity().Level; level != next {
			t.Errorf("the data directory records the level %d", level)
		}
	})
}

func TestAPostponementOutlastsANodesDowngrade(t *testing.T) {
	const week = 7 * 24 * time.Hour
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		s := start(t, c)[0]
		report(c, 1, next)
		report(c, 2, next)
		groupstest.Must(t, s.Postpone(t.Context(), week))
		report(c, 2, old)
		report(c, 2, next)
		due := core.Rise{Level: next, From: time.Now().UnixMilli()} // as if the usual day had passed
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

func TestADataGroupWatchesForStalls(t *testing.T) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		start(t, c)
		report(c, 1, next)
		c.Await("the group watches for stalls", func(n *groupstest.Node) (watches bool) {
			n.View(groupstest.Data, func(m *core.View) { watches = m.WatchesStalls() })
			return watches
		})
	})
}
