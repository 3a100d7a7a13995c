package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
)

// copyEachStage copies the node's volume whenever its files or its members change, while change runs.
func (n *Node) copyEachStage(change func()) []*pagecache.Disk {
	var copies []*pagecache.Disk
	stop := make(chan struct{})
	defer close(stop)
	go func() {
		for last := ""; ; {
			if stage := n.stage(); stage != last {
				last = stage
				n.world.Eventf("copy %d of %s has %s", len(copies), n.Name, stage)
				copies = append(copies, n.disk.Cut())
			}
			select {
			case <-stop:
				return
			case <-time.After(2 * time.Millisecond):
			}
		}
	}()
	change()
	stop <- struct{}{}
	return copies
}

func (n *Node) stage() string {
	names, _ := n.disk.List(dataDir)
	slices.Sort(names)
	stage := fmt.Sprint(names)
	if started := n.process.started.Load(); started != nil {
		for _, g := range started.Groups().Statuses() {
			stage += fmt.Sprint(g.Voters, g.Learners)
		}
	}
	return stage
}

func (n *Node) restartWith(older *pagecache.Disk) {
	n.Kill()
	n.disk = older
	n.reboot(0)
	n.Start()
}

// grownSite returns a site with three messages, and its first node's copies from each stage of the growth.
func grownSite(w *World) (*Site, []*pagecache.Disk) {
	s := formations["grown"](w)
	n := s.Nodes[0]
	n.Start()
	w.Await("the first node admits clients", n.admitsClient)
	copies := n.copyEachStage(func() {
		s.Start()
		s.awaitOneCluster()
	})
	n.storeWork(3)
	return s, copies
}

func TestACopyFromAnyStageOfAClustersGrowthCatchesUp(t *testing.T) {
	Run(t, 1, func(w *World) {
		s, copies := grownSite(w)
		n := s.Nodes[0]
		for i, older := range copies {
			if i%2 == 1 { // the others have no leader, and must replay their logs
				s.Nodes[1].Kill()
				s.Nodes[2].Kill()
			}
			n.restartWith(older)
			s.Start()
			w.Await("the node admits clients", n.admitsClient)
			n.storeWork(1)
			s.awaitOneCluster()
			s.Nodes[1].awaitWork(4 + i)
			time.Sleep(2 * time.Second)
		}
	})
}

// outgrow makes the log of the node's system group longer than that of another node.
func (n *Node) outgrow(other *Node) {
	commit := func(x *Node) uint64 { return x.process.started.Load().Groups().Status(0).Commit }
	for commit(n) < commit(other)+50 {
		put := request(http.MethodPut, "/api/global-parameters/padding", map[string]any{"value": commit(n)})
		n.world.Await("the log grows", func() error { return put(n) })
	}
}

func TestACopyThatHasElectedItselfInIsolationIsExcludedAndHarmsNoOtherNode(t *testing.T) {
	runCases(t, map[string]int{"it keeps running": 0, "it restarts": 1, "it restarts in isolation": 2}, func(w *World, restarts int) {
		s, copies := grownSite(w)
		n := s.Nodes[0]
		forks := 0
		for _, older := range copies[:4] {
			heal := partition(w, []string{n.Name}, Names(s.without(n)))
			n.restartWith(older)
			time.Sleep(10 * time.Second)
			forked := w.Operator.Ready(n) == nil
			if forked {
				forks++
				n.storeWork(20)
				n.outgrow(s.Nodes[1])
			}
			for i := range restarts {
				if i > 0 {
					n.Start()
					time.Sleep(10 * time.Second)
				}
				n.Kill()
			}
			heal()
			n.Start()
			if forked {
				s.Nodes[1].awaitText("/api/problems", "node-excluded")
				time.Sleep(10 * time.Second)
				if err := n.process.started.Load().Ready(); err == nil || !strings.Contains(err.Error(), "has run alone") {
					w.Errorf("the readiness of %s is %v", n.Name, err)
				}
				n.restartEmpty()
			}
			s.awaitOneCluster()
			n.awaitWork(3)
		}
		if forks < 2 {
			w.Errorf("only %d copies have elected themselves, so none had learners", forks)
		}
	})
}

func TestACopyFromAnyStageOfARejoinCatchesUp(t *testing.T) {
	runCases(t, map[string]Link{"invitation": ByInvitation, "token": ByToken}, func(w *World, link Link) {
		site := primaryOfThree(w, link, false)
		site.contact().storeWork(3)
		n := site.Nodes[0]
		copies := n.copyEachStage(func() {
			w.Await("the switchover", func() error { return switchoverCommand(site.Other().contact()) })
			w.AwaitPair()
		})
		if n.bytesBelow(dataDir+"/"+standby.SeedFile) == 0 {
			w.Errorf("%s was not the first node of the rejoin", n.Name)
		}
		for _, older := range copies {
			site.Other().contact().storeWork(1)
			time.Sleep(2 * time.Second)
			n.restartWith(older)
			w.AwaitPair()
			w.AwaitReady()
		}
		w.Await("the switchover back", func() error { return switchoverCommand(site.contact()) })
		n.awaitWork(3 + len(copies))
	})
}

func TestACopyOfASingleReplicaThatHasMovedWaitsForItsSuccessor(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(5)(w)
		s := w.Sites[0]
		group := addVhost(w, "single", placementRule{Replicas: 1}, api.NewVhost{}).Group
		former := s.Nodes[awaitGroup(w, group).Leader-1]
		successor := s.without(former)[0]
		older := former.disk.Cut()
		move := api.NewMove{Group: group, From: former.Config.NodeID, To: successor.Config.NodeID}
		w.Await("the move begins", func() error { return request(http.MethodPost, "/api/cluster/moves", move)(former) })
		former.awaitGroup(group, "the move ends", func(g api.Group) bool { return g.Move == nil && g.Leader == move.To })
		c := successor.openClient("single")
		c.declare("classic", "work")
		c.store("work", "a job")
		hangUp(c.conn)
		time.Sleep(2 * time.Second)
		successor.Kill()
		former.restartWith(older)
		time.Sleep(noticeTime)
		if status := former.process.started.Load().Groups().Status(group); status.Leader != 0 {
			w.Errorf("the older copy has elected itself: %+v", status)
		}
		successor.Start()
		former.awaitText("/api/queues/single/work", `"messages":1,`)
	})
}
