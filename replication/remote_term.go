package replication

import "encoding/binary"

// A failed election can leave a node with a later term than the group's leader. Raft resolves that
// for members, whose responses depose the leader. It ignores the responses of other nodes, which
// would refuse the leader's bulletins until the next election. They report their term instead.

// reportTerm answers a bulletin of an earlier term. A node that knows of a later leader stays
// silent: after a forced recovery, the sender may lead an outdated copy, which must not catch up.
func (g *Group) reportTerm(leader uint64, b *bulletin) {
	superseded := g.leader != 0 || g.logEnd().term > b.term || (g.bulletin != nil && g.bulletin.term > b.term)
	if !superseded && !b.members.member(g.env.self) {
		g.sendRemote(leader, true, binary.AppendUvarint([]byte{frameTerm}, g.term))
	}
}

func (g *Group) receiveTerm(from uint64, r *reader) error {
	term := r.uvarint()
	if err := r.end(); err != nil {
		return err
	}
	g.in.put(event{kind: eventCall, from: from, call: func(g *Group) { g.takeTerm(from, term) }})
	return nil
}

// takeTerm advances the group by one term if a node has reported a later one. A transfer of the
// leadership does so without an election timeout.
func (g *Group) takeTerm(from, term uint64) {
	if g.err != nil || g.lead == nil || term <= g.term {
		return
	}
	g.logger.Info("starting a new term, because a node outside the group has a later one", "node", from, "term", term)
	if len(g.transferTargets()) > 0 {
		g.giveWay()
	} else {
		g.standAgain()
	}
}
