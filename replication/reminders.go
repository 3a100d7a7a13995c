package replication

import (
	"encoding/binary"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A node cannot see from its own files that they are an older copy. So the voters announce their
// applied entries to each other, and remind each other of them when they connect and before they
// vote.

// announceTicks is the interval at which a voter announces that it has applied more.
const announceTicks = 10

// reminder is the payload of a frameReminder.
type reminder struct {
	mine     logEnd // the sender's last applied entry, which is in its log
	yours    logEnd // the latest such entry that the receiver has announced
	tookPart bool   // the receiver has had data of the cluster
}

// keepsLog reports whether a node's log may never become shorter. The system group's learners count,
// because that group decides whether the only voter of a data group is an older copy.
func (m membership) keepsLog(id uint64, system bool) bool {
	return m.votes(id) || (system && m.learner(id))
}

// remind sends a reminder to a node that keeps its log. It precedes later frames on the same connection.
func (g *Group) remind(to uint64, urgent bool) bool {
	yours := g.env.reached.of(g.id, to)
	wasVoter := g.amnesia != nil && yours.index > 0 // the membership may be lost
	if to == g.env.self || (!g.members.keepsLog(to, g.system()) && !wasVoter) {
		return true
	}
	tookPart := !g.members.learner(to) && g.env.tookPart(to) // a new learner may have the id of a former cluster's node
	out := []byte{frameReminder}
	for _, n := range []uint64{g.last.term, g.last.index, yours.term, yours.index, bit(tookPart)} {
		out = binary.AppendUvarint(out, n)
	}
	return g.sendRemote(to, urgent, out)
}

func (g *Group) tickReminders() {
	if g.ticks%announceTicks != 0 || g.announced == g.last.index || !g.members.keepsLog(g.env.self, g.system()) {
		return
	}
	g.announced = g.last.index
	for _, id := range g.members.raft.GetVoters() {
		g.remind(id, false) // peerUp repeats a lost one
	}
}

// receiveReminder ignores trailing bytes, so that a later release can add fields.
func (g *Group) receiveReminder(from uint64, r *reader) error {
	x := reminder{logEnd{r.uvarint(), r.uvarint()}, logEnd{r.uvarint(), r.uvarint()}, r.uvarint() != 0}
	if r.failed {
		return errFrame
	}
	g.in.put(event{kind: eventCall, from: from, call: func(g *Group) { g.takeReminder(from, x) }})
	return nil
}

func (g *Group) takeReminder(from uint64, x reminder) {
	undecided := g.env.opts.ClusterID() == "" && g.env.blank() // during a rejoin, the node may yet follow another cluster
	if g.members.keepsLog(from, g.system()) && x.mine.index > firstIndex && !undecided {
		g.env.reached.raise(g.id, from, x.mine)
	}
	switch end := g.logEnd(); {
	case g.err != nil, g.rebuilding, g.amnesia != nil:
	case g.soleVoter() && (!g.unchecked || slices.Contains(g.members.removed, from)): // it leads, or an operator has chosen it
	case g.syncing.recorded == markDoubtful && x.yours.term <= g.term: // a loss of power explains a shorter log
	case end.before(x.yours):
		g.noticeLoss(fmt.Sprintf("the log ends at entry %d, but node %d has seen it reach entry %d", end.index, from, x.yours.index))
	case x.tookPart && end.index <= firstIndex && g.env.blank():
		g.noticeLoss(fmt.Sprintf("the log is empty, but node %d has seen this node take part", from))
	}
	if g.amnesia != nil {
		g.amnesia.contacts[from] = true
	}
}

// checkHeartbeat compares a heartbeat's commit index with the log, and reports whether Raft may see
// the message. That index never exceeds what the follower has acknowledged in the leader's term, so
// Raft commits up to it without comparing entries.
func (g *Group) checkHeartbeat(m *pb.Message) bool {
	commit := m.GetCommit()
	if commit <= g.commit {
		return true
	}
	if end := g.logEnd(); commit > end.index || m.GetTerm() > g.term {
		g.noticeLoss(fmt.Sprintf("the log ends at entry %d in term %d, but had reached entry %d in term %d",
			end.index, g.term, commit, m.GetTerm()))
		return false
	} else if end.term != m.GetTerm() && (g.acked.term != m.GetTerm() || g.acked.index < commit) {
		m.Commit = new(g.commit) // an older copy could have other entries there
	}
	return true
}

// blank reports whether no open group has entries.
func (n *Node) blank() bool {
	for _, g := range n.all() {
		if last, _ := g.log.LastIndex(); last > firstIndex {
			return false
		}
	}
	return true
}

// tookPart reports whether a peer is known to have had data of this cluster.
func (n *Node) tookPart(peer uint64) bool {
	n.mu.Lock()
	emptied := n.emptied[peer]
	n.mu.Unlock()
	return emptied || n.wasRegistered(peer)
}
