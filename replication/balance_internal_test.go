package replication

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

type emptyLog struct{ GroupLog }

func (emptyLog) FirstIndex() (uint64, error) { return 1, nil }
func (emptyLog) LastIndex() (uint64, error)  { return 0, nil }

func TestTheGroupIsHandedOverThatOwnClientsHaveLatelySentLeastTo(t *testing.T) {
	n := &Node{opts: Options{NodeID: 1}}
	n.groups.Store(&groupTable{})
	for id := range uint64(5) {
		g, _ := bare(1)
		g.log = emptyLog{}
		g.status = Status{Leader: 1, Voters: []uint64{1, 2, 3}}
		g.id = id
		g.hasReplica.Store(true)
		n.addGroups(g)
	}
	for quiet := range uint64(5) {
		for id, g := range n.groups.Load().byID {
			if id != quiet { // less each time: what is long ago must not count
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

// A transfer would end the snapshot's stream, and the next leader would start it again.
func TestLeadershipIsNotHandedOverForBalanceWhileAFollowerIsSentASnapshot(t *testing.T) {
	g := elected(t)
	g.raw.ApplyConfChange(&pb.ConfChange{Type: pb.ConfChangeAddNode.Enum(), NodeId: new(uint64(3))})
	overloaded := map[uint64]int{1: 3}

	kept := g.retain(2, 1)
	if g.handTo(overloaded); g.raw.BasicStatus().LeadTransferee != 0 {
		t.Fatal("leadership is transferred while node 2 is sent a snapshot")
	}
	g.endRetention(2, kept)
	if g.handTo(overloaded); g.raw.BasicStatus().LeadTransferee != 3 {
		t.Error("leadership is not transferred to node 3 after the snapshot has ended")
	}
}
