package replication

import (
	"encoding/binary"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// In a group of the confirmed class, the leader marks an entry as relaxed if no client relies on it
// to survive a loss of power. Replicas acknowledge a relaxed entry before they sync it, as in the
// memory class. They sync all other entries first.

// SubmitRelaxed is Submit, or with later SubmitLater, for commands whose results need not survive a
// loss of power. A group of the confirmed class may apply them before they are synced.
func (g *Group) SubmitRelaxed(commands []byte, n int, later bool) error {
	if err := g.env.readOnly(); err != nil {
		return err
	}
	return g.submits.add(commands, n, later, true)
}

// relaxes reports whether the group has the confirmed class, as far as this node knows.
func (g *Group) relaxes() bool {
	if g.bulletin != nil && g.remote() {
		return g.bulletin.relaxes
	}
	return g.last.relaxes
}

// promises reports whether the entry with the control commands and the first n pending batches has
// a command that was not submitted as relaxed.
func (l *leadership) promises(n int) bool {
	return len(l.control) > 0 || slices.ContainsFunc(l.pending[:n], func(a arrival) bool { return !a.relaxed })
}

// appendHeader begins the entry with the first n pending batches, and marks it as relaxed if all
// its commands and the state machine allow that. An unapplied command that was not submitted as
// relaxed could change the state machine's answer, so no entry is marked while there is one.
func (g *Group) appendHeader(dst []byte, stamp int64, n int) []byte {
	l, codec := g.lead, &g.env.opts.Codec
	if g.last.relaxesNow && l.entries <= l.sincePromise && !l.promises(n) && codec.AppendRelaxedHeader != nil {
		return codec.AppendRelaxedHeader(dst, stamp)
	}
	return codec.AppendHeader(dst, stamp)
}

// needsSync reports whether this replica must sync an entry before it acknowledges it.
func (g *Group) needsSync(e *pb.Entry) bool {
	if !g.syncing.unsynced || changesMembers(e) {
		return true
	}
	return !g.syncing.memory && !g.isRelaxed(e.GetData())
}

func (g *Group) isRelaxed(data []byte) bool {
	isRelaxed := g.env.opts.Codec.IsRelaxed
	return isRelaxed != nil && isRelaxed(data)
}

// lossWatch is the evidence from which a new leader decides whether it reports a possible loss. A
// leader that lacks a committed entry needs the vote of a replica that has lost it. That replica
// remembers its doubt on disk until it has applied a later LeaderUp, and states it in each vote.
type lossWatch struct {
	doubted    uint64 // the newest term of which a replica may have lost entries; 0 for none
	applied    uint64 // the newest term whose LeaderUp this process has applied
	handedOver uint64 // the newest term whose leader has transferred its leadership to this node
}

// pending reports whether a replica may have lost entries of some term, and this process has
// applied no LeaderUp of a later term.
func (w *lossWatch) pending() bool { return w.doubted != 0 && w.applied <= w.doubted }

// stateDoubt adds the term of a pending doubt, or 0, to the votes among Raft's responses.
func (w *lossWatch) stateDoubt(responses []*pb.Message) {
	for _, m := range responses {
		if m.GetType() == pb.MsgVoteResp {
			m.Context = binary.AppendUvarint(nil, bit(w.pending())*w.doubted)
		}
	}
}

// takeVote records the doubt that a peer's vote states.
func (w *lossWatch) takeVote(m *pb.Message) {
	doubted, _ := binary.Uvarint(m.GetContext())
	w.doubted = max(w.doubted, doubted)
}

// mayHaveLost reports whether this new leader may lack entries that were committed.
func (g *Group) mayHaveLost() bool {
	w := &g.loss
	if w.handedOver != 0 && w.handedOver == w.applied && w.handedOver+1 == g.term && !g.lostEntries() {
		return false // this node has the whole log of the previous leader
	}
	return w.pending()
}
