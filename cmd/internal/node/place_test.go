package node

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestNodesWithTheSameSettingsFoundJoinAndSucceedEachOther(t *testing.T) {
	simulate(t, func(t *testing.T) {
		all := []config.Config{settings(t, 1), settings(t, 2), settings(t, 3)}
		all[0].Admin = nodetest.Addresses(t, 1)[0]
		var nodes []*Node
		for i := range all {
			all[i].Cluster, all[i].Join = "1="+all[0].Peer+",2="+all[1].Peer, "http://"+all[0].Admin
			nodes = append(nodes, start(t, all[i]))
		}
		ready(t, nodes...)
		vote := func(ids ...uint64) {
			t.Helper()
			eventually(t, fmt.Sprint(ids, " vote in all groups"), func() bool {
				return !slices.ContainsFunc(nodes[0].management.Groups(), func(g api.Group) bool { return !slices.Equal(g.Voters, ids) })
			})
		}
		vote(1, 2, 3)
		send(t, dial(t, nodes[0]), "q", "kept")

		stop(t, nodes[1])
		eventually(t, "node 2 is removed", func() bool {
			return nodes[0].management.Placement.RemoveMember(t.Context(), "", 2, false) == nil
		})
		vote(1, 3)
		all[1].Data = t.TempDir()
		successor := serving(t, all[1])
		vote(1, 3, 102)
		stop(t, successor)
		if got := take(t, dial(t, serving(t, all[1])), "q"); got != "kept" {
			t.Errorf("the successor, started again, has %q", got)
		}
	})
}

func TestTheSuccessorOfARemovedNodeMayStartBeforeItsCluster(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first, second := settings(t, 1), settings(t, 2)
		first.Admin = nodetest.Addresses(t, 1)[0]
		second.Cluster = "1=" + first.Peer
		second.Join = "http://" + first.Admin
		founder := serving(t, first)
		removed := serving(t, second)
		eventually(t, "node 2 is removed", func() bool {
			return founder.management.Placement.RemoveMember(t.Context(), "", 2, true) == nil
		})
		stop(t, removed)
		stop(t, founder)

		second.Data = t.TempDir()
		joined := make(chan *Node, 1)
		go func() {
			n, err := Start(context.Background(), options(t, second))
			if err != nil {
				t.Error(err)
			}
			joined <- n
		}()
		time.Sleep(2 * placeTimeout)
		serving(t, first)
		if n := <-joined; n != nil {
			defer stop(t, n)
			ready(t, n)
			if id := n.dir.Identity().NodeID; id != 102 {
				t.Errorf("the successor has the id %d", id)
			}
		}
	})
}
