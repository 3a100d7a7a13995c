package simulation

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
	"github.com/understudy-mq/understudy/replication"
)

// A refillStage reports whether a replica on an emptied volume has come a certain way.
type refillStage func(replication.Status) bool

func knowsOfItsLoss(g replication.Status) bool { return g.Durability.Amnesia }
func hasSnapshot(g replication.Status) bool    { return !g.Remote && g.Applied > 1 }

// awaitStage returns within a millisecond after one of the node's replicas has reached a stage.
func (n *Node) awaitStage(reached refillStage) {
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if started := n.process.started.Load(); started != nil && slices.ContainsFunc(started.Groups().Statuses(), reached) {
			return
		}
	}
	n.world.Must("refill "+n.Name, errors.New("it has not reached the stage"))
}

func TestAnEmptiedNodeFollowsARejoinThatInterruptsItsRefill(t *testing.T) {
	type variant struct {
		link     Link
		invited  bool // the node's site began as the standby
		stage    refillStage
		restarts bool
	}
	runCases(t, map[string]variant{
		"invited, empty":             {ByInvitation, true, knowsOfItsLoss, false},
		"invited, snapshot":          {ByInvitation, true, hasSnapshot, true},
		"inviting, empty":            {ByInvitation, false, knowsOfItsLoss, false},
		"inviting, snapshot":         {ByInvitation, false, hasSnapshot, false},
		"token, snapshot":            {ByToken, false, hasSnapshot, false},
		"token, snapshot, restarted": {ByToken, false, hasSnapshot, true},
	}, func(w *World, v variant) {
		site := primaryOfThree(w, v.link, v.invited)
		n := site.Nodes[2]
		site.contact().storeWork(3)
		for _, peer := range peersOf(n) {
			w.Network.SetDelay(n.Name, peer, 20*time.Millisecond)
		}
		n.Kill()
		emptiedVolume(n, nil)() // the token files are not on the volume
		n.Start()
		n.awaitStage(v.stage)
		heal := partition(w, []string{n.Name}, append(peersOf(n), site.Other().Nodes[0].Name))
		if v.restarts {
			n.Stop()
			n.Start()
		}
		w.Await("the switchover", func() error { return switchoverCommand(site.Other().contact()) })
		time.Sleep(15 * time.Second) // the other nodes rejoin
		heal()
		w.AwaitPair()
		w.AwaitReady()
		w.Await("the switchover back", func() error { return switchoverCommand(n) })
		n.awaitWork(3)
	})
}

func TestEachNodeRejoinsAgainWithACopyOfItsVolumeFromBeforeTheRejoin(t *testing.T) {
	runCases(t, map[string]Link{"invitation": ByInvitation, "token": ByToken}, func(w *World, link Link) {
		site := primaryOfThree(w, link, false)
		site.contact().storeWork(3)
		var copies []*pagecache.Disk
		for _, n := range site.Nodes {
			copies = append(copies, n.disk.Cut())
		}
		w.Await("the switchover", func() error { return switchoverCommand(site.Other().contact()) })
		w.AwaitPair()
		for i, n := range site.Nodes {
			n.restartWith(copies[i])
			w.AwaitPair()
			w.AwaitReady()
		}
		w.Await("the switchover back", func() error { return switchoverCommand(site.contact()) })
		site.contact().awaitWork(3)
	})
}

func TestANodeWhoseRejoinWasUndoneIsNotFetchedAgain(t *testing.T) {
	Run(t, 1, func(w *World) {
		site := primaryOfThree(w, ByToken, false)
		n := site.Nodes[2]
		former := n.process.started.Load().ClusterID()
		w.Await("the switchover", func() error { return switchoverCommand(site.Other().contact()) })
		w.AwaitPair()
		w.Must("undo the rejoin", node.UndoRejoin(context.Background(), n.stoppedOptions(), former))
		n.Start()
		time.Sleep(10 * time.Second)
		if now := n.process.started.Load().ClusterID(); now != former {
			w.Errorf("%s has left cluster %s for %s", n.Name, former, now)
		}
	})
}

// primaryOfThree builds a pair whose primary has three nodes, and began as the standby if switched is set.
func primaryOfThree(w *World, link Link, switched bool) *Site {
	if !switched {
		protectedSites(w, 3, 1, link)
		return w.Sites[0]
	}
	protectedSites(w, 1, 3, link)
	w.Await("the switchover", func() error { return switchoverCommand(w.Sites[1].contact()) })
	w.AwaitPair()
	return w.Sites[1]
}

func TestAnEmptiedNodeSurvivesDamageToItsFirstSnapshot(t *testing.T) {
	runCases(t, formations, func(w *World, build func(*World) *Site) {
		s := build(w)
		s.Start()
		s.awaitOneCluster()
		n := s.Nodes[0]
		n.storeWork(3)
		n.restartEmpty()
		n.awaitStage(hasSnapshot)
		n.Kill()
		store := dataDir + "/" + datadir.StoreDir + "/"
		names, err := n.disk.List(store)
		w.Must("list the store", err)
		for _, name := range names {
			if path.Ext(name) == ".sst" {
				w.Must("remove a table", n.disk.Remove(store+name))
			}
		}
		s.hadDamage = true
		n.Start()
		w.AwaitReady()
		n.awaitWork(3)
	})
}

func TestARejoinFinishesUnderALeaderThatHasNoRecordOfIt(t *testing.T) {
	Run(t, 1, func(w *World) {
		site := primaryOfThree(w, ByInvitation, false)
		late := site.Nodes[2]
		late.Stop()
		w.Await("the switchover", func() error { return switchoverCommand(site.Other().contact()) })
		time.Sleep(15 * time.Second) // the other nodes rejoin
		leader := site.Nodes[slices.IndexFunc(site.Nodes, func(n *Node) bool { return n.bytesBelow(dataDir+"/"+standby.SeedFile) == 0 })]
		leader.Stop()
		record := dataDir + "/rejoin.json"
		w.Must("remove the record", errors.Join(leader.disk.Remove(record), leader.disk.Remove(record+".copy")))
		leader.Start()
		time.Sleep(noticeTime)
		leader.awaitSubmit(http.MethodPost, "/api/cluster/transfer-leader", fmt.Sprintf(`{"group":0,"id":%d}`, leader.Config.NodeID))
		late.Start()
		w.AwaitPair()
	})
}
