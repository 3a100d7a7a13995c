package placement

import (
	"fmt"
	"slices"
	"strings"
)

// Shortfall says why no moves can meet a rule.
type Shortfall struct {
	Rule   string
	Groups []uint64 // the rule's groups, in order
	Cause  string
	Remedy string
}

// Unmet returns the rules that the cluster's nodes cannot meet, in order, each with its first
// cause. A node counts until it has been down long enough to be replaced, so a restart changes
// nothing.
func Unmet(c Cluster) []Shortfall {
	s := newState(c)
	nodes := slices.DeleteFunc(slices.Clone(s.nodes), (*node).leaving)
	groups, replicas := map[string][]uint64{}, 0
	for _, g := range s.dataGroups() {
		groups[g.rule.Name] = append(groups[g.rule.Name], g.ID)
		replicas += min(g.rule.Replicas, len(nodes))
	}
	rules := c.Rules
	if !slices.ContainsFunc(rules, func(r Rule) bool { return r.Name == DefaultRule }) {
		rules = append(slices.Clip(rules), rules.Named(DefaultRule))
	}
	var unmet []Shortfall
	for _, r := range rules {
		cause, remedy := r.shortfall(nodes)
		short := func(id uint64) bool { return len(s.group(id).voters) < min(r.Replicas, len(nodes)) }
		if cause == "" && replicas > len(nodes)*NodeReplicasMax && slices.ContainsFunc(groups[r.Name], short) {
			cause = fmt.Sprintf("the groups need %d replicas, and %s can hold %d",
				replicas, plural(len(nodes), "node"), len(nodes)*NodeReplicasMax)
			remedy = "add nodes"
		}
		if cause != "" {
			unmet = append(unmet, Shortfall{r.Name, groups[r.Name], cause, remedy})
		}
	}
	slices.SortFunc(unmet, func(a, b Shortfall) int { return strings.Compare(a.Rule, b.Rule) })
	return unmet
}

// Underreplicated returns the data groups, in order, that have fewer voters than their rules ask
// for and the cluster's nodes allow. Voters on lost nodes do not count.
func Underreplicated(c Cluster) (ids []uint64) {
	s := newState(c)
	nodes := len(s.nodes) - count(s.nodes, (*node).leaving)
	for _, g := range s.dataGroups() {
		if len(g.voters) > 0 && count(g.voters, func(n *node) bool { return !n.lost }) < min(g.rule.Replicas, nodes) {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// shortfall returns why nodes cannot meet the rule, or "".
func (r Rule) shortfall(nodes []*node) (cause, remedy string) {
	inZone := map[string]int{}
	for _, n := range nodes {
		inZone[n.Zone]++
	}
	if r.replicasStated && len(nodes) < r.Replicas {
		return fmt.Sprintf("it asks for %s, and only %s can hold replicas", plural(r.Replicas, "replica"), plural(len(nodes), "node")),
			`add nodes, or lower the rule's "replicas"`
	}
	for _, zone := range slices.Concat(r.Zones, r.Leaders) {
		if inZone[zone] == 0 {
			return fmt.Sprintf("no node in zone %s can hold replicas", zone),
				fmt.Sprintf("start a node with --zone %s, or take the zone out of the rule", zone)
		}
	}
	if len(r.Zones) > 0 {
		places, perZone := 0, newRule(r, nil).perZone
		for _, zone := range r.Zones {
			places += min(inZone[zone], perZone)
		}
		if places < min(r.Replicas, len(nodes)) {
			return fmt.Sprintf("its zones have nodes for only %d of %d replicas, with at most %d in a zone", places, r.Replicas, perZone),
				"add nodes in the rule's zones (" + strings.Join(r.Zones, ", ") + "), or add a zone to the rule"
		}
		return "", ""
	}
	places := inZone[""] // where a replica can be without giving its zone a majority
	delete(inZone, "")
	for _, n := range inZone {
		places += min(n, r.Replicas/2)
	}
	if len(inZone) > 1 && r.Replicas > 1 && len(nodes) >= r.Replicas && places < r.Replicas {
		return fmt.Sprintf("one zone has a majority of each group's %d replicas, so the loss of that zone stops the group", r.Replicas),
			`add a node in another zone, or accept this by listing the zones in the rule's "zones"`
	}
	return "", ""
}
