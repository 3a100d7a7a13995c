package replication

import (
	"go.etcd.io/raft/v3"

	"github.com/understudy-mq/understudy/internal/invariant"
)

// checkInvariants asserts what the comments on the fields of Group promise. It runs after each turn.
func (g *Group) checkInvariants() {
	s := &g.syncing
	invariant.Check(g.lead == nil || (g.role == raft.StateLeader && g.lead.term == g.term), "a node leads outside its term")
	invariant.Check(g.me.incarnation != 0 || len(g.flight) == 0, "batches are in flight without a registration")
	invariant.Check(!s.unsynced || (s.recorded == markUnsynced && !s.recording), "a restart would not know that entries were unsynced")
	if !invariant.Enabled {
		return
	}
	invariant.Check(g.lead != nil || len(g.waiters) == 0, "a membership request waits at a follower")
	for i, b := range g.flight {
		invariant.Check(b.seq == g.flight[0].seq+uint64(i), "the batches in flight have a gap")
	}
	if g.lead != nil {
		g.lead.checkPending()
	}
}

// checkPending asserts that the leader would propose each batch once, and in its node's order.
func (l *leadership) checkPending() {
	bytes, next := 0, map[[2]uint64]uint64{}
	for _, p := range l.pending {
		from := [2]uint64{p.node, p.incarnation}
		invariant.Check(next[from] == 0 || next[from] == p.seq, "the leader has accepted a node's batches out of order")
		next[from] = p.seq + 1
		bytes += len(p.commands)
	}
	invariant.Check(bytes == l.bytes, "the leader has miscounted its pending commands")
}
