package replication

import (
	"strings"
)

// The members in Options.Peers found their cluster by electing a leader without entries. Nodes that
// have lost their volumes would do the same, so each first asks the others whether they have data.
// It needs every answer: two emptied nodes would otherwise shut out a late third, which has the only copy.

// The values of env.formation.
const (
	formationAllowed = iota // also once the system group has entries
	formationDelayed
	formationForbidden
)

// formation is the state of a system group that has only its first membership.
type formation struct {
	hasCluster map[uint64]bool // each node's latest answer
	refused    bool            // a node with a cluster has refused this one; it may be away by now
}

func (g *Group) beginFormation() {
	if g.system() && g.blank && !g.members.alone() {
		g.formation = &formation{hasCluster: map[uint64]bool{}}
		g.env.formation.Store(formationDelayed)
	}
}

func (g *Group) tickFormation() {
	if g.formation == nil {
		return
	}
	for _, id := range g.members.ids() {
		if id != g.env.self {
			g.sendLogEnd(id, true)
		}
	}
	g.reviewFormation()
}

// reviewFormation decides whether this node's groups may elect a leader without entries.
func (g *Group) reviewFormation() {
	state := int32(formationAllowed)
	if g.blank {
		state = g.formationState()
	} else {
		g.formation = nil
	}
	if g.env.formation.Swap(state) != state && state == formationAllowed {
		g.env.tell(event{kind: eventCall, call: func(g *Group) {
			g.standAt = 0
			g.stand(0)
		}})
	}
}

func (g *Group) formationState() int32 {
	exists, unanswered := g.env.opts.Founded, false
	for _, id := range g.members.ids() {
		hasCluster, answered := g.formation.hasCluster[id]
		if strings.Contains(g.env.refusalBy(id), notMember) {
			g.formation.refused = true
		}
		exists = exists || hasCluster || g.formation.refused
		unanswered = unanswered || (!answered && id != g.env.self)
	}
	switch {
	case exists:
		return formationForbidden
	case unanswered:
		return formationDelayed
	}
	return formationAllowed
}

// refusalBy returns the reason for which a peer has refused this node's last connection, or "".
func (n *Node) refusalBy(peer uint64) string {
	if n.wires == nil {
		return ""
	}
	if reason, byPeer := n.wires.Refusal(peer); byPeer {
		return reason
	}
	return ""
}
