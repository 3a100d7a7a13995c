package replication

import "encoding/binary"

// testimony is a node's description of its replica, for a peer with amnesia.
type testimony struct {
	term     uint64
	end      logEnd
	applied  uint64
	leads    bool // the node leads, and has applied an entry of its own term
	lost     bool // the node has amnesia too, in a group that may have served
	replayed bool // members includes every change that the node knows to be committed
	members  membership
}

func (t testimony) hasReplica() bool { return len(t.members.raft.GetVoters()) > 0 }

func (g *Group) testify() testimony {
	status := g.raw.BasicStatus() // g.term can be outdated until the next Ready
	return testimony{
		term:     status.GetTerm(),
		end:      g.logEnd(),
		applied:  max(g.last.index, g.changedAt),
		leads:    g.lead != nil && g.lead.ready && g.lead.term == status.GetTerm(),
		lost:     g.amnesia != nil && !g.amnesia.unused,
		replayed: g.last.index >= g.commit,
		members:  g.members,
	}
}

func (t testimony) encode() []byte {
	out := []byte{frameTestimony}
	for _, n := range []uint64{t.term, t.end.term, t.end.index, t.applied, bit(t.leads), bit(t.lost), bit(t.replayed)} {
		out = binary.AppendUvarint(out, n)
	}
	return appendBytes(out, t.members.encode())
}

// sendTestimony answers a peer with amnesia. A node that has only just started may still hear that
// it has lost state itself, so it answers only after an election timeout.
func (g *Group) sendTestimony(to uint64) {
	if g.err == nil && !g.rebuilding && g.ticks >= uint64(g.env.opts.ElectionTicks) {
		g.sendRemote(to, true, g.testify().encode())
	}
}

// receiveTestimony ignores trailing bytes, so that a later release can add fields.
func (g *Group) receiveTestimony(from uint64, r *reader) (err error) {
	t := testimony{
		term: r.uvarint(), end: logEnd{r.uvarint(), r.uvarint()}, applied: r.uvarint(),
		leads: r.uvarint() != 0, lost: r.uvarint() != 0, replayed: r.uvarint() != 0,
	}
	if t.members, err = decodeMembership(r.bytes()); err != nil || r.failed {
		return errFrame
	}
	g.in.put(event{kind: eventCall, from: from, call: func(g *Group) {
		if g.amnesia != nil {
			g.amnesia.answers[from] = t
		}
	}})
	return nil
}
