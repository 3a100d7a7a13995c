package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// newest is the feature level of a simulated newer release.
const newest = entry.Level + 1

// startNewer starts a node that simulates a newer release.
func startNewer(t *testing.T, c config.Config) *Node {
	t.Helper()
	o := options(t, c)
	o.Newer = newest - entry.Level
	return startWith(t, o)
}

// raised waits until every group of the nodes is at a feature level.
func raised(t *testing.T, level uint64, nodes ...*Node) {
	t.Helper()
	eventually(t, fmt.Sprintf("the feature level is raised to %d", level), func() bool {
		for _, n := range nodes {
			for _, g := range n.groups.All() {
				if n.groups.Level(g) != level {
					return false
				}
			}
		}
		return true
	})
}

// awaits waits until the nodes have scheduled the rise to the newest feature level.
func awaits(t *testing.T, nodes ...*Node) {
	t.Helper()
	eventually(t, "it is known when the feature level is raised", func() bool {
		return !slices.ContainsFunc(nodes, func(n *Node) bool { return n.Upgrade(t.Context()).At == nil })
	})
}

// scheduledRise returns the rise of the feature level that the system group has scheduled.
func scheduledRise(n *Node) (r core.Rise) {
	n.groups.View(groups.System, func(m *core.View) { r = m.Rise() })
	return r
}

func TestANewClusterHasItsFeatureLevelWhenItServesClients(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	for _, g := range n.groups.All() {
		if level := n.groups.Level(g); level != entry.Level {
			t.Errorf("group %d is at level %d", g, level)
		}
	}
}

// A primary does not raise its feature level above its standby's, and remembers that limit across a
// restart.
func TestTheFeatureLevelStaysWhileAStandbyReadsLess(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		source, standby := start(t, from), start(t, to)
		ready(t, source, standby)
		follows(t, source, standby)
		raised(t, entry.Level, source, standby)
		reader := readerName(standby.ClusterID())
		stop(t, source)
		stop(t, standby)

		source = startNewer(t, from)
		ready(t, source)
		eventually(t, "the source's member has told what it reads", func() bool { return source.levels.MembersLevel() == newest })
		if l := source.site.Link().Level; l.Now != entry.Level || l.Reads != newest || l.HeldBy != reader {
			t.Errorf("shown as %+v", l)
		}
		wantError(t, source.FinishUpgrade(t.Context()), "an older version still runs on "+reader)
		standby = startNewer(t, to)
		awaits(t, source)
		if err := source.FinishUpgrade(t.Context()); err != nil {
			t.Fatal(err)
		}
		raised(t, newest, source, standby)
		if l := source.site.Link(); l.Level.HeldBy != "" || len(l.Holds) != 1 || l.Holds[0].Level != newest {
			t.Errorf("shown as %+v, with holds %+v", l.Level, l.Holds)
		}
	})
}

// Nodes can be downgraded until a day after the last one was upgraded, or until the operator
// finalizes the upgrade. A downgrade restarts that day.
func TestNodesCanBeDowngradedUntilTheUpgradeIsFinished(t *testing.T) {
	simulate(t, func(t *testing.T) {
		all := []config.Config{settings(t, 1), settings(t, 2)}
		for i := range all {
			all[i].Cluster = fmt.Sprintf("1=%s,2=%s", all[0].Peer, all[1].Peer)
		}
		first, second := start(t, all[0]), start(t, all[1])
		ready(t, first, second)
		raised(t, entry.Level, first, second)
		stop(t, first)
		first = startNewer(t, all[0])
		eventually(t, "the others know what it reads", func() bool { return second.Upgrade(t.Context()).Next == newest })
		for _, n := range []*Node{first, second} {
			err := n.FinishUpgrade(t.Context())
			wantError(t, err, "an older version still runs on node 2")
			if !errors.As(err, new(api.Conflict)) {
				t.Errorf("%T is no conflict", err)
			}
		}
		if l := first.site.Link().Level; l.Now != entry.Level || l.Members != entry.Level || l.HeldBy != "node 2" {
			t.Errorf("shown as %+v", l)
		}
		for _, n := range []*Node{first, second} {
			if rows := n.management.Nodes(t.Context()); len(rows) != 2 || rows[0].Outdated || !rows[1].Outdated {
				t.Errorf("the list of nodes says %+v, want node 2 to be outdated", rows)
			}
			if u := n.Upgrade(t.Context()); len(u.Readers) != 2 || u.Readers[0].Version != "test" || u.Readers[1].Version != "test" {
				t.Errorf("shown as %+v, want the versions of both", u)
			}
		}

		stop(t, second)
		second = startNewer(t, all[1])
		awaits(t, first, second)
		before := scheduledRise(first)
		if left := time.Until(time.UnixMilli(before.From)); left < 24*time.Hour-time.Minute || left > 24*time.Hour {
			t.Errorf("it is raised in %v", left)
		}
		stop(t, second)
		second = start(t, all[1])
		eventually(t, "node 2 holds the level back", func() bool { return first.Upgrade(t.Context()).At == nil })
		stop(t, second)
		second = startNewer(t, all[1])
		awaits(t, first, second)
		if again := scheduledRise(first); again.From <= before.From {
			t.Errorf("the day that began at %d continues with %d", before.From, again.From)
		}
		time.Sleep(5 * time.Second) // several checks of the level
		if first.groups.Level(groups.System) != entry.Level || first.dir.Identity().Level != entry.Level {
			t.Fatal("the feature level is raised while nodes may go back")
		}

		if err := second.FinishUpgrade(t.Context()); err != nil {
			t.Fatal(err)
		}
		raised(t, newest, first, second)
		eventually(t, "nothing is left to wait for", func() bool { return scheduledRise(first) == core.Rise{} })
		eventually(t, "the folder says so", func() bool { return second.dir.Identity().Level == newest })
		stop(t, second)
		_, err := Start(t.Context(), options(t, all[1]))
		wantError(t, err, all[1].Data, fmt.Sprintf("(feature level %d)", newest))
	})
}

func TestAStandbyWaitsUntilAllItsMembersReadThePrimarysLevel(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, to := pair(t)
		source := startNewer(t, from)
		ready(t, source)
		raised(t, newest, source) // at once: the cluster is new
		other := settings(t, 2)
		other.LinkSource = to.LinkSource
		other.LinkTokenFile = to.LinkTokenFile
		other.Standby = true
		to.Cluster = fmt.Sprintf("1=%s,2=%s", to.Peer, other.Peer)
		other.Cluster = to.Cluster
		newer, older := startNewer(t, to), start(t, other)
		eventually(t, "every group waits and says why", func() bool {
			for g := range newer.groups.All() { // either member may be the one that replicates a group
				waits := func(n *Node) bool {
					x := n.site.Link().Groups[g]
					return x.State == "waiting" && x.Error != nil && strings.Contains(*x.Error, "feature level")
				}
				if !waits(newer) && !waits(older) {
					return false
				}
			}
			return true
		})
		stop(t, older)
		older = startNewer(t, other)
		follows(t, source, newer)
		raised(t, newest, newer, older)
	})
}
