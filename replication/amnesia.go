package replication

import (
	"fmt"
	"maps"
	"slices"
)

const (
	// amnesiaReported is the number of election timeouts after which a replica reports why it waits.
	amnesiaReported = 3
	// amnesiaInherited is the number of election timeouts in which a node opens the data groups of
	// which it has learnt from the recovered system group.
	amnesiaInherited = 20
)

// amnesia is the state of a replica that may have lost anything: entries that it had acknowledged,
// its votes, its term and its membership. DESIGN.md explains the three stages:
//
//	asking       floor is nil, and Raft gets no messages
//	catching up  the replica takes part in terms after term, and votes only for a log at the floor
//	recovered    its own log has reached the floor, and Group.amnesia is nil
type amnesia struct {
	since    uint64               // the tick at which the present stage began
	contacts map[uint64]bool      // the nodes that are asked
	answers  map[uint64]testimony // the latest answer of each
	waiting  string               // why floor is nil
	unused   bool                 // the group had not served anyone before the loss: see Found

	term  uint64  // the newest term in which the replica may have voted or acknowledged
	floor *logEnd // the end of a log that has every committed entry
}

// beginAmnesia takes this replica out of its group until it has recovered.
func (g *Group) beginAmnesia() {
	if g.amnesia != nil || g.err != nil {
		return
	}
	g.amnesia = &amnesia{since: g.ticks, contacts: map[uint64]bool{}, answers: map[uint64]testimony{}}
	g.doubt = nil
	g.syncing.unsynced = false
	switch {
	case g.rebuilding, g.soleVoter():
	case g.lead != nil:
		g.standAgain()
	default:
		_ = g.raw.ForgetLeader() // ForgetLeader fails only with lease-based reads, which are off
	}
}

// noticeLoss handles the proof that this replica has lost state. The node's groups share one volume,
// so its first such proof applies to all of them.
func (g *Group) noticeLoss(proof string) {
	if g.amnesia == nil {
		g.logger.Warn("this node's data directory is empty or an older copy: its replicas have no vote until they have caught up",
			"proof", proof)
	}
	g.amnesia = nil // an earlier floor is disproved
	g.beginAmnesia()
	if !g.remote() || g.system() {
		g.env.forgetAll()
	}
}

// forgetAll begins the amnesia of every group, once in a process.
func (n *Node) forgetAll() {
	if n.forgot.CompareAndSwap(false, true) {
		n.tell(event{kind: eventCall, call: (*Group).beginAmnesia})
	}
}

// HadAmnesia reports whether this process has found that the node had lost its state of the system
// group. Its cluster is then not new, even if the data directory was empty.
func (n *Node) HadAmnesia() bool { return n.all()[0].env.amnesiaUntil.Load() != 0 }

// inheritsAmnesia reports whether a group that is being opened may have been on a lost volume.
func (g *Group) inheritsAmnesia() bool {
	return g.logEnd().index == 0 && int64(g.env.mono()) < g.env.amnesiaUntil.Load()
}

func (g *Group) tickAmnesia() {
	a := g.amnesia
	if a == nil {
		return
	}
	if g.system() {
		g.env.amnesiaUntil.Store(int64(g.env.mono() + amnesiaInherited*g.env.electionTime()))
	}
	if g.syncing.recorded != markLost || g.syncing.recording { // a crash must not end the amnesia
		return
	}
	a.answers[g.env.self] = g.testify()
	view := a.bestTestimony()
	if !a.unused || !g.soleVoter() {
		g.seekFloor(view)
	}
	if a.floor == nil && g.soleVoter() && g.mayContinueAlone(view) {
		g.continueAlone()
		return
	}
	if g.ticks%bulletinTicks == 1 {
		g.askForTestimony(view.members)
	}
	if a.floor != nil {
		g.endAmnesia(view)
	}
}

// continueAlone ends the amnesia of a group's only voter, which has no better copy to wait for.
func (g *Group) continueAlone() {
	if !g.amnesia.unused {
		g.logger.Error("the group continues from its only replica, which may have lost confirmed messages")
		g.lostAt = g.env.opts.Wall()
		g.reverted = true
	}
	g.amnesia = nil
	g.campaignAlone()
}

func (g *Group) askForTestimony(members membership) {
	a := g.amnesia
	for _, id := range slices.Concat(members.ids(), g.env.cluster.Load().ids) {
		a.contacts[id] = true
	}
	delete(a.contacts, g.env.self)
	for _, id := range slices.Sorted(maps.Keys(a.contacts)) {
		if g.system() && members.member(id) && !g.members.member(id) {
			g.env.network.SetPeer(id, members.addresses[id])
		}
		if g.remind(id, true) { // an older copy must know that before it answers
			g.sendRemote(id, true, []byte{frameAskTestimony})
		}
		g.sendLogEnd(id, false) // a leader of a.term then ends its term
	}
}

// bestTestimony returns the answer with the newest membership, which may be this replica's own.
func (a *amnesia) bestTestimony() testimony {
	var best, leader testimony
	for _, id := range slices.Sorted(maps.Keys(a.answers)) {
		t := a.answers[id]
		// An emptied node has made up its first membership from its settings, which may name the wrong voters.
		if t.hasReplica() && t.applied > best.applied && (!t.lost || t.applied > firstIndex) {
			best = t
		}
		if t.leads && t.term > leader.term {
			leader = t
		}
	}
	for id, t := range a.answers {
		// A deposed leader may lack committed entries, so its log must not become the floor.
		if t.end.term > leader.term || (t.term > leader.term && leader.members.votes(id)) {
			leader.leads = false
		}
	}
	if leader.leads {
		return leader
	}
	best.leads = false
	return best
}

// seekFloor sets the floor once the answers allow that. A later floor replaces it if that is lower,
// because the best log may since have lost an uncommitted or unsynced end.
func (g *Group) seekFloor(view testimony) {
	a := g.amnesia
	if a.waiting = a.obstacle(g.env.self, view); a.waiting != "" {
		return
	}
	floor, term := a.bounds(view)
	if floor.index == 0 {
		a.waiting = "no voter has a replica"
	} else if a.floor == nil {
		a.term = term
		a.since = g.ticks
		a.floor = &floor
		g.suspect(g.env.self)
		g.askForTestimony(view.members)
	} else if floor.before(*a.floor) {
		a.floor = &floor
	}
}

// bounds returns the floor, and the newest term in which the replica may have taken part.
func (a *amnesia) bounds(view testimony) (floor logEnd, term uint64) {
	term = view.term
	if view.leads { // otherwise it may be a learner's log, which no candidate can reach
		floor = view.end
	}
	for id, t := range a.answers {
		// Without a leader, a learner may have become a voter, and may hold a forgotten vote.
		if view.members.votes(id) || (!view.leads && view.members.member(id)) {
			term = max(term, t.term)
		}
		// Without a leader, any voter's log may have committed entries that this replica has lost. A lower floor would
		// let it vote for a candidate without them.
		mayVote := view.members.votes(id) || t.members.votes(id)
		if !view.leads && t.hasReplica() && mayVote && floor.before(t.end) {
			floor = t.end
		}
	}
	return floor, term
}

// obstacle returns the reason why the answers prove no floor yet, or "".
func (a *amnesia) obstacle(self uint64, view testimony) string {
	if !view.hasReplica() {
		return "no node with a replica has answered"
	}
	var missing, lost []uint64
	for _, id := range view.members.ids() {
		switch t, answered := a.answers[id]; {
		case view.leads && !view.members.votes(id):
		case t.lost:
			lost = append(lost, id)
		case answered && !a.unused && view.members.votes(id) && t.end.index <= firstIndex && view.applied > firstIndex:
			lost = append(lost, id) // its reminder may still be on the way
		case !answered, !view.leads && !t.replayed:
			missing = append(missing, id)
		}
	}
	switch {
	case view.members.hasMajority(lost):
		return fmt.Sprintf("the nodes %v have all lost their data, and are a majority", lost)
	case view.leads && !view.members.votes(self) && !view.members.hasMajority(slices.Concat(missing, lost)):
		return "" // no later leader exists, so no quorum has relied on this replica
	case len(missing) > 0:
		return fmt.Sprintf("the nodes %v have not answered", missing)
	}
	return ""
}

// endAmnesia gives the replica its vote back if it has reached the floor, and left the terms in
// which it may have voted.
func (g *Group) endAmnesia(view testimony) {
	a := g.amnesia
	switch {
	case g.remote() && view.leads && !view.members.member(g.env.self):
	case g.logEnd().before(*a.floor):
		return
	case g.term <= a.term && g.ticks-a.since < uint64(2*g.env.opts.ElectionTicks):
		return // a transfer of the leadership begins the next term without an outage
	case g.term <= a.term:
		g.enterTerm(a.term + 1)
	}
	g.amnesia = nil
	if !g.remote() {
		g.logger.Info("this replica has caught up, and has its vote again")
	}
	if g.leader == 0 {
		g.stand(0)
	}
}

// amnesiaObstacle returns the reason why this replica has been unable to begin its recovery, or "".
func (g *Group) amnesiaObstacle() string {
	a := g.amnesia
	if a == nil || a.floor != nil || g.ticks-a.since < uint64(amnesiaReported*g.env.opts.ElectionTicks) {
		return ""
	}
	return a.waiting
}
