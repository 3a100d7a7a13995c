package replication

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// receiveRaft passes a peer's message to Raft. If Raft refuses it, for example because the sender
// is not a member, that is only logged.
func (g *Group) receiveRaft(from uint64, m *pb.Message) {
	if g.amnesia != nil {
		g.amnesia.contacts[from] = true
	}
	if g.doubt != nil && g.ticks%bulletinTicks == 0 && m.GetType() == pb.MsgHeartbeat {
		g.sendLogEnd(from, true) // the leader may be a voter that this replica does not know yet
	}
	if campaigns(m) && !g.remind(from, true) { // an older copy must know that before it counts the vote
		return
	}
	if !g.may(actOf(m), m) {
		return
	}
	// The first membership of a node that has lost its data may differ from the one that the log continues.
	needsSnapshot := g.remote() || (g.amnesia != nil && g.logEnd().index == firstIndex)
	if needsSnapshot && g.refusesEntries(from, m) {
		return
	}
	switch m.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap:
		if m.GetTerm() < g.term {
			break
		}
		if m.GetType() == pb.MsgHeartbeat && !g.checkHeartbeat(m) {
			return
		}
		if f, found := g.contradiction(m); found {
			if g.outlivedLoss(f) {
				return
			}
			g.env.exclude(f)
			g.withdraw(f)
			return
		}
		g.contact = 0
		g.clock.live = true
		if m.GetType() == pb.MsgApp {
			g.offeredCommit = m.GetCommit()
		}
		if len(m.GetEntries()) > 0 && g.savesLastSpace() {
			return // the leader repeats the entries
		}
	case pb.MsgVoteResp:
		g.loss.takeVote(m)
	case pb.MsgTimeoutNow:
		g.loss.handedOver = m.GetTerm()
	case pb.MsgReadIndex:
		if !g.knowsCommitted() || g.answerVoter(from, m) {
			return // without an answer, the follower repeats its request
		}
	case pb.MsgAppResp, pb.MsgHeartbeatResp:
		if g.lead != nil {
			g.noteAnswer(from)
		}
	case pb.MsgReadIndexResp:
		if g.remote() && len(m.GetEntries()) == 1 && m.GetTerm() >= g.term { // Raft takes responses from known members only
			g.roundEnded(raft.ReadState{Index: m.GetIndex(), RequestCtx: m.GetEntries()[0].GetData()})
			return
		}
	}
	if err := g.raw.Step(m); err != nil {
		g.logger.Debug("raft refused a message", "from", from, "type", m.GetType(), "error", err)
	}
}

// injectRaft passes Raft a message that this node has produced, without the checks of receiveRaft.
func (g *Group) injectRaft(m *pb.Message) {
	if err := g.raw.Step(m); err != nil {
		g.logger.Debug("raft refused a storage response", "type", m.GetType(), "error", err)
	}
}

// ready processes a Raft Ready. Messages to peers are sent without waiting for the local disk,
// except requests for votes.
func (g *Group) ready(rd raft.Ready) {
	g.complete(rd.Entries)
	g.follow(rd)
	for _, s := range rd.ReadStates {
		g.roundEnded(s)
	}
	send := g.sendRaft
	if g.lead != nil {
		send = g.sendThriftily
	}
	var unreachable uint64
	var voteRequests []*pb.Message
	for _, m := range rd.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			g.storageAppend(m)
		case raft.LocalApplyThread:
			g.storageApply(m)
		default:
			if campaigns(m) && (!g.mayAsk(m) || !g.remind(m.GetTo(), true)) {
				continue
			}
			if m.GetType() == pb.MsgVote {
				voteRequests = append(voteRequests, m)
			} else if !send(m) && m.GetType() == pb.MsgApp {
				unreachable = m.GetTo()
			}
		}
	}
	if len(voteRequests) > 0 {
		g.requestVotes(voteRequests)
	}
	if unreachable != 0 {
		g.raw.ReportUnreachable(unreachable)
	}
}

// follow updates the group's role, leader and term from a Ready, and reacts to changes.
func (g *Group) follow(rd raft.Ready) {
	term := g.term
	leader := g.leader
	role := g.role
	if !raft.IsEmptyHardState(rd.HardState) {
		term = rd.HardState.GetTerm()
		g.commit = rd.HardState.GetCommit()
	}
	if rd.SoftState != nil {
		leader = rd.SoftState.Lead
		role = rd.SoftState.RaftState
	}
	if term == g.term && leader == g.leader && role == g.role {
		return
	}
	changed := leader != g.leader || term != g.term
	former := g.leader
	g.noteSoloTerm(term)
	g.term = term
	g.leader = leader
	g.role = role
	if g.target.term < term {
		g.target = target{}
	}
	if role != raft.StateLeader {
		g.stopLeading()
	} else if g.lead == nil || g.lead.term != term {
		g.startLeading()
	}
	if !changed {
		return
	}
	if leader != 0 {
		g.contact = 0
		g.askRegistration()
		g.requestFeed(true)
	}
	switch {
	case leader != 0:
		g.logger.Info("leader changed", "leader", leader, "term", term)
	case former != 0:
		// An election is under way. If it takes too long, unregister logs a warning.
		g.logger.Debug("leader lost", "former", former, "term", term)
	}
	if f := g.env.opts.Observer.Leader; f != nil {
		f(g.id, leader, term)
	}
}
