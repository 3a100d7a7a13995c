package replication

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// standApartTicks staggers the voters' campaigns when the leader has disconnected, or there is no
// leader yet.
const standApartTicks = 3

// peerGone starts an election early if the peer that disconnected was the leader. This node forgets
// the leader, so that it may vote at once, and campaigns. If the leader is alive, the nodes that
// still hear it refuse their votes.
func (g *Group) peerGone(peer uint64) {
	if peer != g.leader || g.role != raft.StateFollower {
		return
	}
	if err := g.raw.ForgetLeader(); err == nil {
		g.stand(peer)
	}
}

// stand schedules a campaign before the election timeout. The voters other than gone campaign one
// after another, in order of id, so that votes are not split.
func (g *Group) stand(gone uint64) {
	if g.standAt != 0 || !g.members.voter(g.env.self) {
		return
	}
	rank := uint64(0)
	for _, id := range g.members.raft.GetVoters() {
		if id < g.env.self && id != gone {
			rank++
		}
	}
	g.standAt = g.ticks + 1 + standApartTicks*rank
}

// standAgain deposes this leader with a message of a higher term, and schedules its campaign.
func (g *Group) standAgain() {
	g.enterTerm(g.term + 1)
	g.stand(0)
}

// enterTerm makes Raft a follower in a later term.
func (g *Group) enterTerm(term uint64) {
	g.injectRaft(&pb.Message{Type: pb.MsgAppResp.Enum(), From: new(g.env.self), To: new(g.env.self), Term: new(term)})
}

func (g *Group) tickElection() {
	if g.standAt == 0 || g.ticks < g.standAt {
		return
	}
	g.standAt = 0
	g.campaign()
}

func (g *Group) campaign() {
	if g.leader == 0 && g.role != raft.StateLeader && g.mayTimeOut() {
		if err := g.raw.Campaign(); err != nil {
			g.logger.Debug("cannot start an election", "error", err)
		}
	}
}
