package health

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
)

// preferStandby begins each remedy that gives up messages of one Raft group.
const preferStandby = "promote a standby that is up to date, or else "

// absent returns the members that are down, and the voters that a forced removal has left in a group.
func (c *Cluster) absent() []*Member {
	absent := c.down()
	for _, g := range c.Groups {
		for _, id := range g.Voters {
			if c.hasMember(c.Self) && !c.hasMember(id) && !hasID(absent, id) {
				absent = append(absent, &Member{ID: id})
			}
		}
	}
	return absent
}

func (c *Cluster) hasMember(id uint64) bool {
	return slices.ContainsFunc(c.Members, func(m Member) bool { return m.ID == id })
}

func hasID(members []*Member, id uint64) bool {
	return slices.ContainsFunc(members, func(m *Member) bool { return m.ID == id })
}

// waitsFor returns the names of those among down that keep a data group from electing a leader. A
// node without a replica may not know the voters, and must then suspect every node that is down.
func (g *Group) waitsFor(down []*Member) (names []string) {
	if g.ID == placement.SystemGroup {
		return nil
	}
	unknown := g.Remote && len(g.Voters) == 0
	for _, m := range down {
		if slices.Contains(g.Voters, m.ID) || (unknown && !m.Proxy) {
			names = append(names, api.NodeName(m.ID))
		}
	}
	if !unknown && !g.Doubtful && len(g.Voters)-len(names) >= majority(len(g.Voters)) {
		return nil
	}
	return names
}

// groupsWithoutQuorum reports data groups that have lost their quorum while the system group has
// its own. Otherwise the whole cluster is down, which leaderlessGroups reports.
func groupsWithoutQuorum(f *Facts) []api.Problem {
	if f.excluded() || f.quorumLost() {
		return nil
	}
	var groups []uint64
	var nodes []string
	var first *Group
	absent := f.absent()
	doubt := ""
	for _, g := range f.Groups {
		if missing := g.waitsFor(f.absentFrom(&g, absent)); g.Leader == 0 && g.Error == "" && len(missing) > 0 {
			first = cmp.Or(first, &g)
			groups = append(groups, g.ID)
			nodes = append(nodes, missing...)
			if len(missing) > len(g.waitsFor(absent)) {
				doubt = " A node that has lost its data counts as down, until it is started on its own data directory or can catch up."
			} else if g.Doubtful {
				doubt = " After a host has failed, a group of the memory or confirmed class without a leader needs all its replicas."
			}
		}
	}
	if len(groups) == 0 {
		return nil
	}
	slices.SortFunc(nodes, byNumber)
	nodes = slices.Compact(nodes)
	return []api.Problem{{
		ID: api.ProblemGroupQuorum, Severity: api.Critical, Nodes: nodes, What: "No quorum in " + counted("group", groups),
		Why: fmt.Sprintf("%s %s down or removed. The vhosts of %s are unavailable; other groups are not affected.%s",
			list(nodes), plural(len(nodes), "is", "are"), plural(len(groups), "this group", "these groups"), doubt),
		Remedy: "Start those nodes, or repair the network. " + f.lossRemedy(first, f.absentFrom(first, absent)),
	}}
}

// lossRemedy returns the way to continue without the absent voters of a data group.
func (f *Facts) lossRemedy(g *Group, absent []*Member) string {
	replicas := g.Voters
	for _, placed := range f.Placement.Groups {
		if placed.ID == g.ID {
			replicas = slices.Concat(replicas, placed.Learners)
		}
	}
	for _, id := range replicas {
		if f.hasMember(id) && !hasID(absent, id) {
			return fmt.Sprintf("If they are permanently lost, %sstop %s and continue with its replica: "+
				"understudy recover --data DIR --group %d --force", preferStandby, api.NodeName(id), g.ID)
		}
	}
	return f.discardRemedy(g, absent)
}

// discardRemedy returns the way to continue after the loss of all replicas of a data group. All nodes
// name the same node for it, because only one may start the group again.
func (f *Facts) discardRemedy(g *Group, absent []*Member) string {
	var candidates []uint64
	for _, m := range f.Members {
		if m.Voter && !hasID(absent, m.ID) {
			candidates = append(candidates, m.ID)
		}
	}
	if len(candidates) == 0 {
		return ""
	}
	return fmt.Sprintf("If every replica of group %d is permanently lost, %sstop %s and let the group begin empty there: "+
		"understudy recover --data DIR --group %[1]d --force --discard-missing", g.ID, preferStandby, api.NodeName(slices.Min(candidates)))
}
