package simtest

import (
	"fmt"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/transport"
)

// hearOfTerm gives a node a request for its vote in a later term, which no other node receives.
func (s *growth) hearOfTerm(node, term uint64) {
	const sender = 5
	payload, err := proto.Marshal(&pb.Message{Type: pb.MsgVote.Enum(), From: new(uint64(sender)), To: &node, Term: &term})
	if err == nil {
		err = s.nodes[node].node.Receive(sender, transport.Frame{Kind: transport.Raft, Group: dataGroup, Payload: payload})
	}
	if err != nil {
		panic(err)
	}
	s.await("the node has the later term", func() bool { return s.hosts[node].status().Term == term })
}

// retireAndIsolate takes node 2 out of the group, and cuts it off until it has forgotten the leader.
// Unless discarded is set, the node misses its retirement and keeps its replica.
func (s *growth) retireAndIsolate(voters int, discarded bool) {
	s.threeVoters()
	if !discarded {
		s.isolate(1, 3, 4, 5)
	}
	s.step(replication.Swap, 4, 2)
	s.step(replication.Retire, 2, 0)
	if voters == 1 {
		s.step(replication.Demote, 3, 0)
		s.step(replication.Demote, 4, 0)
	}
	s.await("node 2 discards its replica", func() bool { return s.hosts[2].status().Remote == discarded })
	s.isolate(1, 3, 4, 5)
	s.await("node 2 forgets the leader", func() bool { return s.hosts[2].status().Leader == 0 })
}

func TestAFormerMemberWithTheTermOfAFailedElectionIsServedAgain(t *testing.T) {
	for _, voters := range []int{1, 3} {
		for _, discarded := range []bool{false, true} {
			for _, ahead := range []uint64{1, 3} {
				t.Run(fmt.Sprintf("voters=%d,discarded=%v,ahead=%d", voters, discarded, ahead), func(t *testing.T) {
					simulateSeeds(t, 2, false, func(s *growth) {
						s.retireAndIsolate(voters, discarded)
						term := s.leader().status().Term + ahead
						s.hearOfTerm(2, term)
						s.heal()
						s.await("node 2 follows a leader", func() bool {
							status := s.hosts[2].status()
							return status.Remote && status.Leader != 0
						})
						s.pass(50)
						if got := s.leader().status().Term; got > term+1 { // a sole voter advances by two terms
							s.fail("the elections went on to term %d, although node 2 had %d", got, term)
						}
					})
				})
			}
		}
	}
}
