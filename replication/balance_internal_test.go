package replication

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

type emptyLog struct{ GroupLog }

func (emptyLog) FirstIndex() (uint64, error) { return 1, nil }
func (emptyLog) LastIndex() (uint64, error)  { return 0, nil }
func (emptyLog) Term(uint64) (uint64, error) { return 0, nil }

func leaderOfFiveGroups(standby bool) *Node {
	n := &Node{opts: Options{NodeID: 1}}
	n.groups.Store(&groupTable{})
	for id := range uint64(5) {
		g, _ := bare(1)
		g.log = emptyLog{}
		g.status = Status{Leader: 1, Voters: []uint64{1, 2, 3}, Standby: standby}
		g.id = id
		g.hasReplica.Store(true)
		n.addGroups(g)
	}
	return n
}

func TestBalancingKeepsTheLeaderOfAStandbysSystemGroup(t *testing.T) {
	n := leaderOfFiveGroups(true)
	n.balance()
	for _, g := range n.all() {
		if events, _ := g.in.take(nil); (len(events) > 0) != (g.id == 1) {
			t.Errorf("group %d is asked %d times to hand over", g.id, len(events))
		}
	}
}

func TestBalancingTransfersTheGroupThatLocalClientsUseLeast(t *testing.T) {
	n := leaderOfFiveGroups(false)
	for _, g := range n.all() {
		g.submits.register(0)
	}
	for quiet := range uint64(5) {
		for id, g := range n.groups.Load().byID {
			if id != quiet { // the load shrinks each round, to check that earlier rounds do not count
				g.submits.flying, g.submits.bytes = 1, int(100-quiet)
				g.submits.applied([]batch{{commands: make([]byte, 100-quiet)}})
			}
		}
		n.balance()
		for id, g := range n.groups.Load().byID {
			if events, _ := g.in.take(nil); (len(events) > 0) != (id == quiet) {
				t.Errorf("group %d is quiet, and group %d is asked %d times to hand over", quiet, id, len(events))
			}
		}
	}
}

// Each node leads one data group, so moving the system group's leader would not improve the
// balance.
func TestTheLeadersOfRemoteGroupsCountInTheBalance(t *testing.T) {
	n := &Node{opts: Options{NodeID: 1}}
	n.groups.Store(&groupTable{})
	for id, s := range []Status{
		{Leader: 1, Voters: []uint64{1, 2, 3}}, {Leader: 1, Voters: []uint64{1, 2, 3}},
		{Leader: 2, Voters: []uint64{2}, Remote: true}, {Leader: 3, Voters: []uint64{3}, Remote: true},
	} {
		g, _ := bare(1)
		g.id = uint64(id)
		g.log = emptyLog{}
		g.status = s
		g.hasReplica.Store(!s.Remote)
		n.addGroups(g)
	}
	n.balance()
	for _, g := range n.all() {
		if events, _ := g.in.take(nil); len(events) > 0 {
			t.Errorf("group %d is asked to hand over", g.id)
		}
	}
}

// A leadership transfer would abort the snapshot that is being sent, and the next leader would
// start it again.
func TestLeadershipIsNotHandedOverForBalanceWhileAFollowerIsSentASnapshot(t *testing.T) {
	g := elected(t)
	g.raw.ApplyConfChange(&pb.ConfChange{Type: pb.ConfChangeAddNode.Enum(), NodeId: new(uint64(3))})
	overloaded := map[uint64]int{1: 3}

	kept := g.retain(2, 1)
	g.handTo(overloaded)
	if g.raw.BasicStatus().LeadTransferee != 0 {
		t.Fatal("leadership is transferred while node 2 is sent a snapshot")
	}
	g.endRetention(2, kept)
	g.handTo(overloaded)
	if g.raw.BasicStatus().LeadTransferee != 3 {
		t.Error("leadership is not transferred to node 3 after the snapshot has ended")
	}
}
