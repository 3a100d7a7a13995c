package replication

import (
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

func TestADoubtfulReplicaVotesOnlyForALogThatHasReachedItsFloor(t *testing.T) {
	for _, c := range []struct {
		reportTerm, flags uint64 // of node 2's report that its log ends with entry 10 of term 4
		kind              pb.MessageType
		term, index       uint64
		ignored           bool
	}{
		{5, endLeads, pb.MsgVote, 4, 10, false},
		{5, endLeads, pb.MsgVote, 5, 1, false},
		{5, endLeads, pb.MsgVote, 4, 9, true},
		{5, endLeads, pb.MsgPreVote, 3, 99, true},
		{4, endLeads, pb.MsgVote, 9, 99, true},
		{5, endVotes, pb.MsgVote, 9, 99, true},
		{5, endLeads, pb.MsgTimeoutNow, 9, 99, true},
		{5, endLeads, pb.MsgApp, 5, 0, true}, // that leader relies on what the replica has acknowledged
		{5, endLeads, pb.MsgApp, 6, 0, false},
	} {
		g, _ := bare(1)
		disk := raft.NewMemoryStorage()
		_ = disk.Append([]*pb.Entry{{Index: new(uint64(firstIndex))}}) // without it, no vote is granted
		g.log = memoryLog{disk}
		g.term = 5
		g.beginDoubt()
		g.takeLogEnd(2, c.reportTerm, logEnd{4, 10}, c.flags)
		g.takeLogEnd(3, c.reportTerm, logEnd{}, c.flags) // a floor never changes
		m := &pb.Message{Type: &c.kind, Term: &c.term, LogTerm: &c.term, Index: &c.index}
		if g.may(actOf(m), m) == c.ignored {
			t.Errorf("%+v: the opposite holds", c)
		}
	}
}

func TestALearnersLongerLogIsNoFloorForAReplicaWithAmnesia(t *testing.T) {
	g, _ := bare(1)
	members := membership{raft: &pb.ConfState{Voters: []uint64{1, 2}, Learners: []uint64{3}}}
	voter := testimony{term: 5, end: logEnd{5, 10}, replayed: true, members: members}
	learner := testimony{term: 5, end: logEnd{5, 20}, replayed: true, members: members}
	g.amnesia = &amnesia{floor: &logEnd{5, 30}, answers: map[uint64]testimony{1: {lost: true}, 2: voter, 3: learner}}
	g.seekFloor(learner)
	if *g.amnesia.floor != voter.end {
		t.Errorf("the floor is %v, which the only candidate cannot reach", *g.amnesia.floor)
	}
}
