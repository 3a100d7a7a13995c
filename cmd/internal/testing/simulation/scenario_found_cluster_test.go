package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/testing/load"
)

// makeLeader makes a node the leader of a group.
func makeLeader(n *Node, group uint64) {
	transfer := request(http.MethodPost, "/api/cluster/transfer-leader", api.Transfer{Group: group, ID: n.Config.NodeID})
	n.world.Await(fmt.Sprintf("%s leads group %d", n.Name, group), func() error { return transfer(n) })
}

// stopBalancing turns automatic balancing off, so that it does not undo a scenario's moves of
// replicas or leaders.
func stopBalancing(w *World) {
	off := request(http.MethodPut, "/api/cluster/balance", api.Balance{On: new(false)})
	w.Await("balancing is off", func() error { return off(w.Nodes()[0]) })
}

func TestANodeIsReplacedInASiteWithFewerNodesThanReplicas(t *testing.T) {
	RunVariants(t, 2, func(w *World) {
		Cluster(1 + int(w.seed%2))(w)
		clients := SingleQueues(w)
		ReplaceNode(w, w.Random("scenario"))()
		clients.AwaitProgress()
		clients.Finish()
		w.Check(EqualReplicas, Healthy, Settled)
	})
}

func TestAShovelRunsWhileTheLeadersOfItsGroupsAreCutOffFromEachOther(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(3)(w)
		clients := Shovel(w)
		for i, group := range clients.(confined).Groups() {
			makeLeader(w.Nodes()[i], group)
		}
		heal := partition(w, []string{"a1"}, []string{"a2"})
		time.Sleep(noticeTime)
		clients.AwaitProgress()
		w.AwaitReady()
		heal()
		clients.Finish()
		w.Check(EqualReplicas, Healthy, Settled)
	})
}

func TestAShovelRunsWhileAnotherGroupHasNoQuorum(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(3)(w)
		stopBalancing(w)
		clients := Shovel(w)
		ConfirmedQueues(w).AwaitProgress()
		nodes := w.Nodes()
		nodes[1].Kill()
		nodes[2].Crash()
		time.Sleep(noticeTime) // the leaders step down
		nodes[2].Start()       // its replica of the confirmed class has no vote until a leader has updated it
		time.Sleep(2 * noticeTime)
		if w.Operator.Ready(nodes[0]) == nil {
			w.Errorf("%s is ready, so no group has lost its quorum", nodes[0].Name)
		}
		clients.AwaitProgress()
		nodes[1].Start()
		w.AwaitReady()
		clients.Finish()
	})
}

// Two schedules in three start a node's tasks before the system group has replayed its log.
func TestAShovelRunsOnNodesThatStartWhileAnotherGroupHasNoQuorum(t *testing.T) {
	Run(t, 3, func(w *World) {
		Cluster(3)(w)
		clients := Shovel(w)
		ConfirmedQueues(w).AwaitProgress()
		nodes := w.Nodes()
		for _, n := range nodes {
			n.Crash()
		}
		nodes[0].Start()
		nodes[1].Start() // the group of the confirmed class waits for all its replicas
		time.Sleep(2 * noticeTime)
		clients.AwaitProgress()
		nodes[2].Start()
		w.AwaitReady()
		clients.Finish()
	})
}

func TestNoPredictionCountsOnTwoNodesThatAreCutOffFromEachOther(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(3)(w)
		middle := w.Nodes()[2]
		for group := range uint64(3) {
			makeLeader(middle, group)
		}
		partition(w, []string{"a1"}, []string{"a2"})
		time.Sleep(3 * noticeTime)
		for _, n := range w.Nodes() {
			var status api.Status
			w.Must("read the status", w.Operator.Get(n, "/api/status", &status))
			reported := slices.ContainsFunc(status.Problems, func(p api.Problem) bool { return p.ID == api.ProblemPartition })
			if status.Quorum.Tolerates != 0 || !reported {
				w.Errorf("%s tolerates %d failures, and reports %+v", n.Name, status.Quorum.Tolerates, status.Problems)
			}
			if err := w.Operator.Get(n, "/health/may-stop", nil); (err != nil) != (n == middle) {
				w.Errorf("may-stop at %s returns the error %v", n.Name, err)
			}
		}
	})
}

// A consumer without deliveries submits nothing, so no refusal tells it of the full disk.
func TestAnIdleConsumerLeavesANodeWhoseDiskIsFull(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(3)(w)
		consumer := StartTraffic(w, load.Options{Queues: []load.Queue{{Name: "q", Consumers: 1}}}) // at the second node
		time.Sleep(time.Second)
		defer w.Nodes()[1].fillDisk()()
		producer := StartTraffic(w, load.Options{Queues: []load.Queue{{Name: "q", Producers: 1}}, Rate: 5, Offset: 1})
		producer.awaitProgress(consumer.History.Delivered)
	})
}

func TestANodeFollowsALeaderThatJoinedWhileItWasDown(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(3)(w)
		stopBalancing(w)
		absent := w.Nodes()[2]
		absent.Stop()
		next := w.Sites[0].AddJoiner()
		next.Start()
		promote := request(http.MethodPost, memberPath(next)+"/promote", nil)
		w.Await("the new node votes", func() error { return promote(next) })
		makeLeader(next, placement.SystemGroup)
		absent.Start()
		w.AwaitReady()
	})
}

func TestTwoTransfersOfOneLeadershipDoNotUndoEachOtherForever(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(3)(w)
		stopBalancing(w)
		nodes := w.Nodes()
		makeLeader(nodes[0], placement.SystemGroup)
		term := func() uint64 { return mustGet[[]api.Group](nodes[0], "/api/groups")[placement.SystemGroup].Term }
		before := term()
		var requests sync.WaitGroup
		for _, target := range nodes[1:] {
			requests.Go(func() {
				transfer := api.Transfer{Group: placement.SystemGroup, ID: target.Config.NodeID}
				err := request(http.MethodPost, "/api/cluster/transfer-leader", transfer)(nodes[0])
				if err != nil && !strings.Contains(err.Error(), "another transfer") {
					w.Errorf("the transfer to %s returns %v", target.Name, err)
				}
			})
			time.Sleep(2 * time.Millisecond) // the second request arrives between the first one's attempts
		}
		requests.Wait()
		if elections := term() - before; elections > 20 {
			w.Errorf("two transfers have caused %d elections", elections)
		}
	})
}
