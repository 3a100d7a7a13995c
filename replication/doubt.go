package replication

import (
	"encoding/binary"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// doubt is the state of a replica that may have lost entries after acknowledging them. Its term and
// vote are intact, because those are always synced.
//
// Such a replica must not help to elect a leader that lacks those entries. So it first learns a
// floor: the end of a leader's log, or without a leader the best end among all voters. Either log
// has every committed entry that still exists. It votes only for a candidate that has reached the
// floor, and the doubt ends when it has reached the floor itself.
type doubt struct {
	term  uint64            // the newest term in which the replica may have acknowledged lost entries
	ends  map[uint64]logEnd // by member: the end of its log, as reported while floor was unknown
	floor *logEnd           // nil while unknown; once set, it never changes
}

// logEnd is the term and index of the last entry in a replica's log.
type logEnd struct{ term, index uint64 }

func (e logEnd) before(o logEnd) bool {
	return e.term < o.term || (e.term == o.term && e.index < o.index)
}

// The flags of a frameLogEnd.
const (
	endDoubtful = 1 << iota // the sender may have lost acknowledged entries
	endLeads                // the sender is the leader
	endVotes                // the sender is a voter
	endAsks                 // the sender requests the end of the receiver's log
	endAmnesia              // the sender may have lost votes too
)

// doubtful reports whether this replica may have lost acknowledged entries.
func (g *Group) doubtful() bool { return g.doubt != nil || g.amnesia != nil }

// reportsDoubt reports whether a member has lately told this leader that it may have lost entries.
func (g *Group) reportsDoubt(node uint64) bool {
	return g.lead != nil && g.ticks < g.lead.thrift.follower(node).doubtfulUntil
}

func (g *Group) logEnd() logEnd {
	index, _ := g.log.LastIndex()
	term, _ := g.log.Term(index)
	return logEnd{term, index}
}

func (g *Group) sendLogEnd(to uint64, asks bool) {
	end := g.logEnd()
	flags := bit(g.doubtful())*endDoubtful | bit(g.lead != nil)*endLeads | bit(asks)*endAsks
	out, term := []byte{frameLogEnd}, g.term
	if g.doubt != nil {
		term = g.doubt.term
	} else if g.amnesia != nil {
		term = g.amnesia.term
		flags |= endAmnesia
	}
	for _, n := range []uint64{
		term, end.term, end.index, flags | bit(g.members.member(g.env.self) && !g.members.learner(g.env.self))*endVotes,
	} {
		out = binary.AppendUvarint(out, n)
	}
	g.sendRemote(to, true, out)
}

func (g *Group) receiveLogEnd(from uint64, r *reader) error {
	term := r.uvarint()
	end := logEnd{r.uvarint(), r.uvarint()}
	flags := r.uvarint()
	if err := r.end(); err != nil {
		return err
	}
	g.in.put(event{kind: eventCall, from: from, call: func(g *Group) { g.takeLogEnd(from, term, end, flags) }})
	return nil
}

func (g *Group) takeLogEnd(from, term uint64, end logEnd, flags uint64) {
	if g.err != nil || g.rebuilding {
		return
	}
	if g.formation != nil {
		g.formation.hasCluster[from] = end.index > firstIndex || flags&endAmnesia != 0
		g.reviewFormation()
	}
	if flags&endDoubtful != 0 && g.lead != nil {
		g.lead.thrift.follower(from).doubtfulUntil = g.ticks + 2*bulletinTicks
	}
	// Amnesia loses entries only together with a loss of power, because a majority with amnesia waits.
	unsynced := g.syncing.recorded == markUnsynced || g.syncing.recorded == markDoubtful
	if flags&endDoubtful != 0 && (flags&endAmnesia == 0 || unsynced) {
		g.suspect(from)
		g.loss.doubted = max(g.loss.doubted, term)
	}
	if flags&endAsks != 0 {
		g.sendLogEnd(from, false)
	}
	if flags&endDoubtful != 0 && g.lead != nil && term == g.term && g.members.member(from) {
		g.endTerm(from)
	}
	if flags&endVotes == 0 && g.members.learner(from) {
		end = logEnd{} // ignore a learner's log, because a learner cannot be elected
	}
	g.noteSurveyAnswer(from, term, end)
	if d := g.doubt; d != nil && d.floor == nil {
		if d.ends[from] = end; flags&endLeads != 0 && term >= d.term {
			d.floor = &end
		}
	}
}

// suspect records that a voter may have lost acknowledged entries. If that applies to a majority
// since the last leader, committed entries may be lost.
func (g *Group) suspect(node uint64) {
	if g.lead != nil || !g.members.voter(node) || slices.Contains(g.suspects, node) {
		return
	}
	if g.suspects = append(g.suspects, node); g.lostEntries() && g.lostAt.IsZero() {
		g.logger.Error("the hosts of a majority have restarted without a clean stop: the group waits for all its replicas, and may have lost its last 100 ms", "nodes", g.suspects)
	}
	if g.lostEntries() {
		g.lostAt = g.env.opts.Wall()
		g.lostTerm = g.term
	}
}

func (g *Group) lostEntries() bool {
	return len(g.suspects) > len(g.members.raft.GetVoters())/2
}

// clearSuspects resets the list of voters that may have lost entries, once an entry of a later
// leader is applied. If they were a majority, that leader first ends all registrations, because
// clients may have seen results of lost entries.
func (g *Group) clearSuspects(r *report) {
	if g.doubtful() || len(g.suspects) == 0 || r.leadTerm != g.term {
		return
	}
	if g.lostEntries() && r.leadTerm <= g.lostTerm && g.lead == nil {
		return
	}
	if g.lostEntries() && g.lead != nil && !r.relaxes { // in the confirmed class, PossibleLoss has ended the registrations
		for _, n := range r.nodes {
			if n.nonce != 0 {
				g.lead.control = append(g.lead.control, g.env.opts.Codec.NodeDown(n.node, n.incarnation)...)
			}
		}
	}
	g.suspects = nil
}

// beginDoubt suspends this replica's vote. It must be called before Raft's first message.
func (g *Group) beginDoubt() {
	g.doubt = &doubt{term: g.term, ends: map[uint64]logEnd{}}
	g.logger.Warn("the host has restarted, or the volume was mounted again, without a clean stop: this replica has no vote until it has caught up")
	g.suspect(g.env.self)
	g.loss.doubted = g.term
}

func (g *Group) tickDoubt() {
	d := g.doubt
	if d == nil {
		return
	}
	best, complete := g.logEnd(), true
	for _, id := range g.members.ids() { // ask learners too, because one may have become a voter in a lost entry
		if id == g.env.self {
			continue
		}
		end, known := d.ends[id]
		if complete = complete && known; best.before(end) {
			best = end
		}
		if g.ticks%bulletinTicks == 1 {
			g.sendLogEnd(id, true)
		}
	}
	if d.floor == nil && complete {
		d.floor = &best
	}
	if g.remote() || (d.floor != nil && !g.logEnd().before(*d.floor)) {
		g.doubt = nil
		g.logger.Info("this replica has its vote again")
		if g.leader == 0 {
			g.stand(0)
		}
	}
}

// endTerm forces a new term after node has lost entries, because Raft never resends entries that a
// node has acknowledged to this leader.
func (g *Group) endTerm(node uint64) {
	targets := slices.DeleteFunc(g.transferTargets(), func(p progress) bool { return p.node == node })
	switch {
	case g.raw.BasicStatus().LeadTransferee != 0:
	case len(targets) > 0:
		g.raw.TransferLeader(targets[g.ticks%uint64(len(targets))].node)
	default: // no voter can take over
		g.standAgain()
	}
}

// outlivedLoss handles a learner that has applied entries which all voters have lost in a loss of
// power. It reports whether that explains the fault f, and then discards the learner's replica.
func (g *Group) outlivedLoss(f Fault) bool {
	if f.Kind != FaultDiverged || (g.syncing.recorded == markSynced && !g.last.relaxes) || !g.members.learner(g.env.self) {
		return false
	}
	const reason = "the group's voters have lost entries that this replica has applied"
	g.unregister(reason, ErrUnregistered)
	if end := g.logEnd(); g.discard(end.index, end.term, nil) {
		g.logger.Warn(reason + ": it is discarded")
	}
	return true
}

// campaigns reports whether m asks for a vote.
func campaigns(m *pb.Message) bool { return m.GetType() == pb.MsgPreVote || m.GetType() == pb.MsgVote }

// Durability describes a group's class on this node.
type Durability struct {
	// Memory is set while entries are acknowledged before their sync.
	Memory bool `json:"memory,omitempty"`
	// Confirmed is set if the group has the confirmed class, in which relaxed entries are
	// acknowledged before their sync.
	Confirmed bool `json:"confirmed,omitempty"`
	// Doubtful is set while this replica has no vote, because it may have lost acknowledged entries.
	Doubtful bool `json:"doubtful,omitempty"`
	// Amnesia is set together with Doubtful if the cause is an empty, older or damaged data directory.
	Amnesia bool `json:"amnesia,omitempty"`
	// Obstacle says why a replica with amnesia cannot begin to catch up, once that has lasted a while.
	Obstacle string `json:"obstacle,omitempty"`
	// Reverted is set if the loss at LostAt was the amnesia of the only voter, and so has no bound.
	Reverted bool `json:"reverted,omitempty"`
	// LostAt is when this process found that a majority was doubtful, so that the group may have
	// lost its last entries. It is zero if that has not happened.
	LostAt time.Time `json:"lost_at,omitzero"`
}
