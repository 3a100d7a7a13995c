package sessions

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// The node of a client without a session is partitioned away. The client redeclares its exclusive
// queue on an existing connection to another node. A 405 would end many programs, so the
// declaration must succeed once the cluster has declared the first node down.
func TestADeclarationOutlivesAPartitionFromItsQueuesOwner(t *testing.T) {
	c := harmed()
	for _, l := range []struct {
		name string
		// leads is set if the queue owner's node is the leader. cut makes that node unreachable, and
		// until waits for the moment at which to redeclare.
		leads bool
		cut   func(leader, owner *harness.Node)
		until func(t *testing.T, owner *client, leader, at *harness.Node)
	}{
		{"a follower that nobody reaches", false, func(_, owner *harness.Node) { c.Isolate(owner.ID) }, nil},
		{"the leader that nobody reaches", true, func(_, owner *harness.Node) { c.Isolate(owner.ID) }, awaitAnotherLeader},
		{"a follower that the leader alone does not reach", false, func(leader, owner *harness.Node) { c.CutBoth(leader.ID, owner.ID) },
			func(t *testing.T, owner *client, _, _ *harness.Node) {
				want(t, "the owner is closed with", owner.next("connection.close").Number(0), 320)
			}},
	} {
		t.Run(l.name, func(t *testing.T) {
			t.Cleanup(func() {
				c.Heal()
				again(t, c)
			})
			declared := func() error {
				c.Heal()
				again(t, c)
				leader, others := leaderAndOthers(t, c)
				lost, at := others[1], others[0]
				if l.leads {
					lost = leader
				}
				q := unique("q")
				owner := connect(t, lost.URL(), nil)
				other := connect(t, at.URL(), nil)
				declarer := connect(t, at.URL(), nil)
				owner.declare(q, true)
				other.send(1, "queue.declare", q, false, false, true)
				want(t, "while the owner is there", other.next("channel.close").Number(0), 405)
				l.cut(leader, lost)
				if l.until != nil {
					l.until(t, owner, leader, at)
				}
				_, err := declarer.Call("queue.declare-ok", 1, "queue.declare", q, false, false, true)
				return err
			}
			err := declared()
			for try := 1; try < 5 && l.leads && err != nil && strings.Contains(err.Error(), "has had no leader"); try++ {
				t.Log("the election took so long that all clients were closed; once more")
				err = declared()
			}
			if err != nil {
				t.Fatal(err)
			}
		})
	}
}

// The declaring client's own node is cut off, so it cannot learn whether the queue is free.
func TestADeclarationAtANodeThatIsCutOffEndsTheConnection(t *testing.T) {
	c := harmed()
	again(t, c)
	t.Cleanup(func() {
		c.Heal()
		again(t, c)
	})
	leader, others := leaderAndOthers(t, c)
	q := unique("q")
	owner := connect(t, leader.URL(), nil)
	declarer := connect(t, others[0].URL(), nil)
	owner.declare(q, true)
	harness.Eventually(t, func(context.Context) error { // wait until the client's node knows the queue
		return others[0].Get(context.Background(), "/api/queues/%2F/"+q, new(harness.Queue))
	})
	c.Isolate(others[0].ID)
	declarer.send(1, "queue.declare", q, false, false, true)
	want(t, "it is closed with", declarer.next("connection.close").Number(0), 320)
}

// awaitAnotherLeader waits until node at sees a new leader in place of the given one, in every
// group.
func awaitAnotherLeader(t *testing.T, _ *client, leader, at *harness.Node) {
	t.Helper()
	harness.Eventually(t, func(context.Context) error {
		groups, err := at.Groups(context.Background())
		for id, g := range groups {
			if g.Leader == 0 || g.Leader == uint64(leader.ID) {
				err = fmt.Errorf("leader of group %d at node %d: %d", id, at.ID, g.Leader)
			}
		}
		return err
	})
}
