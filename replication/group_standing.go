package replication

import pb "go.etcd.io/raft/v3/raftpb"

// may gathers the replica's standing, and reports whether that allows an act. m is the message that the
// replica would take or send, or nil.
func (g *Group) may(a act, m *pb.Message) bool {
	s := standing{lostEntries: g.doubtful(), noReplica: g.remote(), unchecked: g.unchecked, surveyedTerm: g.surveyedTerm}
	s.surveyed, s.surveying = g.surveyResult()
	if g.amnesia != nil {
		s.lostVotes = true
		s.lostTerm = g.amnesia.term
		s.floor = g.amnesia.floor
	} else if g.doubt != nil {
		s.lostTerm = g.doubt.term
		s.floor = g.doubt.floor
	}
	if campaigns(m) { // only elections need these facts, which would cost every entry a lock
		s.noLog = g.logEnd().index == 0
		s.formation = g.env.formation.Load()
	}
	return s.objections(intent{a, m.GetTerm(), logEnd{m.GetLogTerm(), m.GetIndex()}}) == 0
}

// actOf returns what a replica does by passing a peer's message to Raft.
func actOf(m *pb.Message) act {
	switch m.GetType() {
	case pb.MsgVote:
		return actVote
	case pb.MsgPreVote:
		return actPreVote
	case pb.MsgTimeoutNow:
		return actTakeOver
	case pb.MsgApp, pb.MsgSnap:
		return actTakeEntries
	case pb.MsgHeartbeat:
		return actTakeHeartbeat
	case pb.MsgReadIndexResp:
		return actTakeCommit
	}
	return actTakeAnswer
}

// mayAsk reports whether the replica may send a request for a vote or a pre-vote.
func (g *Group) mayAsk(m *pb.Message) bool {
	if m.GetType() == pb.MsgPreVote {
		return g.may(actPreCampaign, m)
	}
	return g.may(actCampaign, m)
}

// mayTimeOut reports whether Raft may start an election. Any other than the only voter's is stopped at its messages.
func (g *Group) mayTimeOut() bool {
	return g.lead != nil || !g.soleVoter() || g.may(actElectItself, nil)
}
