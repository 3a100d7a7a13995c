package simulation

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestACopyOfAMovedSingleReplicaIsNoticedOnALearnerOfTheSystemGroup(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(4)(w)
		s := w.Sites[0]
		group := addVhost(w, "single", placementRule{Replicas: 1}, api.NewVhost{}).Group
		s.Nodes[0].awaitGroup(0, "one node is a learner", func(g api.Group) bool { return g.Move == nil && len(g.Learners) == 1 })
		time.Sleep(noticeTime) // the planner finishes its own moves
		former := s.Nodes[awaitGroup(w, group).Leader-1]
		successor := s.without(former)[0]
		moveAway := func(group, to uint64) {
			move := api.NewMove{Group: group, From: former.Config.NodeID, To: to}
			w.Await("the move begins", func() error { return request(http.MethodPost, "/api/cluster/moves", move)(former) })
			former.awaitGroup(group, "the move ends", func(g api.Group) bool { return g.Move == nil && slices.Contains(g.Voters, to) })
		}
		for other := range group { // a vote in any other group would reveal the copy
			voters := awaitGroup(w, other).Voters
			free := s.Nodes[slices.IndexFunc(s.Nodes, func(n *Node) bool { return !slices.Contains(voters, n.Config.NodeID) })]
			if free != former {
				moveAway(other, free.Config.NodeID)
			}
		}
		older := former.disk.Cut()
		moveAway(group, successor.Config.NodeID)
		time.Sleep(2 * time.Second)
		former.Kill()
		// The next leader does not know how far the learner's log had reached.
		transfer := api.Transfer{Group: 0, ID: successor.Config.NodeID}
		w.Await("the transfer", func() error { return request(http.MethodPost, "/api/cluster/transfer-leader", transfer)(successor) })
		successor.Kill()
		time.Sleep(noticeTime)
		former.disk = older
		former.reboot(0)
		former.Start()
		time.Sleep(2 * noticeTime)
		if status := former.process.started.Load().Groups().Status(group); status.Leader != 0 {
			w.Errorf("the older copy has elected itself: %+v", status)
		}
		successor.Start()
		w.AwaitReady()
	})
}
