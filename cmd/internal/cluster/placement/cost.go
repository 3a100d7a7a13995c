package placement

import (
	"cmp"
	"slices"
)

// rule is a placement rule with its zones converted to indexes.
type rule struct {
	Rule
	allows, leads []bool
	perZone       int // replicas that may share a zone: more than one if the rule names too few
}

func newRule(r Rule, zones []string) *rule {
	prepared := &rule{Rule: r, perZone: 1}
	if len(r.Zones) > 0 {
		prepared.perZone = (r.Replicas + len(r.Zones) - 1) / len(r.Zones)
	}
	for _, zone := range zones {
		prepared.allows = append(prepared.allows, len(r.Zones) == 0 || slices.Contains(r.Zones, zone))
		prepared.leads = append(prepared.leads, len(r.Leaders) == 0 || slices.Contains(r.Leaders, zone))
	}
	return prepared
}

// The criteria by which the placement of a group's voters is rated, most important first.
const (
	costLeaving  = iota // voters on nodes that are lost, draining or proxies
	costFull            // voters on full disks
	costCrowded         // voters beyond those that may share a zone
	costOutside         // voters outside the rule's zones
	costNoLeader        // 1 if no voter is in a zone for leaders
	costPairs           // pairs of voters that share a zone
	costTerms
)

// cost says how far a set of voters is from ideal. Costs are compared term by term.
type cost [costTerms]int

func (c cost) compare(d cost) int { return slices.Compare(c[:], d[:]) }

// cost rates how far the group would be from its ideal placement with the given voters.
func (g *group) cost(voters []*node) (c cost) {
	c[costNoLeader] = 1
	for i, n := range voters {
		if n.leaving() {
			c[costLeaving]++
			continue
		}
		neighbours := 0
		for _, other := range voters[:i] {
			neighbours += number(n.zone != 0 && other.zone == n.zone && !other.leaving())
		}
		c[costFull] += number(!g.system() && n.full())
		c[costCrowded] += number(neighbours >= g.rule.perZone)
		c[costOutside] += number(!g.rule.allows[n.zone])
		c[costPairs] += neighbours
		if g.rule.leads[n.zone] {
			c[costNoLeader] = 0
		}
	}
	return c
}

// load is a node's count of replicas or leaders, relative to its weight, halfway through gaining or
// losing one. A move reduces the sum of count²/weight over all nodes exactly if its origin's load
// is greater than its target's. So balancing ends.
type load struct{ halves, weight int }

func giving(count int, n *node) load { return load{2*count - 1, n.Weight} }
func taking(count int, n *node) load { return load{2*count + 1, n.Weight} }

func (l load) compare(m load) int { return cmp.Compare(l.halves*m.weight, m.halves*l.weight) }

// accepts reports whether n can become a voter of the group at all.
func (n *node) accepts(g *group) bool {
	return n.usable() && !slices.Contains(g.voters, n) && (g.system() || n.replicas < NodeReplicasMax)
}

func (n *node) hasRoom(g *group) bool { return g.system() || n.percentWith(g.Bytes) < roomPercent }

// fits reports whether n has enough disk space for an optional move of a replica from the node
// from. A disk that would be no fuller than the origin's also fits, because nodes that are all
// equally full must still be balanced.
func (n *node) fits(g *group, from *node) bool {
	return n.hasRoom(g) || (n.percentWith(g.Bytes) <= from.percentWith(0) && n.full() == from.full())
}

// choice is a change of a group's voters, with the rating of the resulting placement.
type choice struct {
	from, to *node
	cost     cost
}

// target finds the best node to replace the voter from, or to add as a voter if from is nil. The
// resulting placement must cost less than limit. The result's field to is nil if no node qualifies.
func (s *state) target(g *group, from *node, limit cost) choice {
	best := choice{from: from, cost: limit}
	voters := append(g.without(from), nil)
	for _, class := range s.classes {
		voters[len(voters)-1] = class[0]
		c := g.cost(voters)
		if order := c.compare(best.cost); order > 0 || (order == 0 && best.to == nil) || !quorate(voters) {
			continue
		}
		for _, n := range class {
			if !n.accepts(g) || (from != nil && !from.leaving() && !n.fits(g, from)) {
				continue
			}
			if best.to == nil || c != best.cost || g.compareTargets(n, best.to) < 0 {
				best.to = n
				best.cost = c
			}
		}
	}
	return best
}

// anyCost is a limit on the placement cost that excludes no set of voters.
var anyCost = cost{costLeaving: NodesMax + 1}

// compareTargets orders candidates for a new replica that give an equally good placement, best
// first.
func (g *group) compareTargets(a, b *node) int {
	return cmp.Or(
		number(b.hasRoom(g))-number(a.hasRoom(g)),
		number(slices.Contains(g.learners, b))-number(slices.Contains(g.learners, a)),
		number(a.busy())-number(b.busy()),
		taking(a.replicas, a).compare(taking(b.replicas, b)),
		byID(a, b))
}

// compareChoices orders changes that remove or replace a group's voter, best first.
func (g *group) compareChoices(a, b choice) int {
	return cmp.Or(
		a.cost.compare(b.cost),
		number(a.from.up())-number(b.from.up()),
		giving(b.from.replicas, b.from).compare(giving(a.from.replicas, a.from)),
		number(a.from == g.leader)-number(b.from == g.leader),
		byID(b.from, a.from))
}
