package node

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core/entry"
)

func tomorrow() time.Time { return time.Now().Add(24 * time.Hour) }

func TestALeaderWhoseClockIsADayAheadExpiresNothingWhenAllNodesStart(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		c := dial(t, nodes[0])
		ch, err := c.Channel()
		succeed(t, err)
		_, err = ch.QueueDeclare("hourly", true, false, false, false, map[string]any{"x-expires": int32(3_600_000)})
		succeed(t, err)
		for _, n := range nodes {
			stop(t, n)
		}
		for i, n := range nodes {
			o := options(t, n.cfg)
			if i == 0 {
				o.Wall = tomorrow
			}
			nodes[i] = startWith(t, o)
		}
		ready(t, nodes...)
		for _, g := range nodes[0].groups.All() {
			eventually(t, "node 1 leads", func() bool { return nodes[0].groups.Node().TransferLeader(t.Context(), g, 1) == nil })
		}
		send(t, dial(t, nodes[0]), "work", "stamped by node 1")
		if !slices.ContainsFunc(queuesOf(nodes[0], "/"), func(q api.Queue) bool { return q.Name == "hourly" }) {
			t.Error("the queue has expired")
		}
	})
}

func TestTheOnlyVoterRecordsThePeerAddressThatItIsStartedWith(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := nodetest.Together(t, 1)[0]
		c.Cluster = ""
		n := start(t, c)
		ready(t, n)
		stop(t, n)
		c.Peer = nodetest.Addresses(t, 1)[0]
		n = start(t, c)
		for _, g := range n.groups.All() {
			eventually(t, "the address is recorded", func() bool { return n.groups.Status(g).Addresses[c.NodeID] == c.Peer })
		}
	})
}

func TestAReplacedDataDirectoryCatchesUpOnceAllOtherVotersRun(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		c, older := nodes[2].cfg, filepath.Join(t.TempDir(), "older")
		stop(t, nodes[2])
		if err := os.CopyFS(older, os.DirFS(c.Data)); err != nil {
			t.Fatal(err)
		}
		n := start(t, c)
		ready(t, n)
		send(t, dial(t, n), "work", "newer")
		time.Sleep(2 * time.Second) // the node announces its position
		stop(t, n)
		for _, c.Data = range []string{older, t.TempDir()} {
			stop(t, nodes[1])
			n = start(t, c)
			eventually(t, "the node says why it waits", func() bool {
				err := n.Ready()
				return err != nil && strings.Contains(err.Error(), "the nodes [2] have not answered")
			})
			eventually(t, "the other node names the remedy", func() bool {
				return slices.ContainsFunc(nodes[0].management.Health.Status(t.Context()).Problems, func(p api.Problem) bool {
					return p.ID == "node-excluded" && p.Node == n.Name() && strings.Contains(p.Remedy, "start all other members")
				})
			})
			nodes[1] = start(t, nodes[1].cfg)
			ready(t, nodes[0], nodes[1], n)
			send(t, dial(t, n), "work", "after")
			stop(t, n)
		}
	})
}

func TestAFencedClusterWritesNothingWhileIdle(t *testing.T) {
	simulate(t, func(t *testing.T) {
		from, _ := pair(t)
		o := options(t, from)
		fenced := make(chan struct{})
		o.Gauges = func() alarm.Reading {
			select {
			case <-fenced:
				return alarm.Reading{} // changes the alarms, which a fenced cluster cannot record
			default:
				return well
			}
		}
		n := startWith(t, o)
		ready(t, n)
		ch, err := dial(t, n).Channel()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := ch.QueueDeclare("expiring", true, false, false, false, map[string]any{"x-expires": int32(1500)}); err != nil {
			t.Fatal(err)
		}
		if a, err := n.site.Switch().Fence(t.Context(), fenceAt(t, n)); err != nil || !a.Fenced {
			t.Fatalf("%+v, %v", a, err)
		}
		close(fenced)
		if err := n.groups.Propose(groups.System, entry.Append(nil, &entry.LevelRaise{Level: entry.Level})); err == nil {
			t.Error("a control command is proposed behind the fence")
		}
		due := time.Now().Add(1500 * time.Millisecond)
		last := uint64(0)
		since := time.Now()
		eventually(t, "the log stands still after the queue was due", func() bool {
			var sum uint64
			for _, s := range n.groups.Statuses() {
				sum += s.LastIndex
			}
			if sum != last || time.Now().Before(due) {
				last, since = sum, time.Now()
			}
			return time.Since(since) > 2*time.Second // twice the interval of the checks
		})
	})
}
