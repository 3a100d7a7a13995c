package health

import (
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// hostOf returns a member's setting host-name, or nothing if it has none or does not answer.
func (c *Cluster) hostOf(m *Member) string {
	switch {
	case m.ID == c.Self:
		return c.Host
	case c.answers(m):
		return m.Report.Host
	}
	return ""
}

// sharedHosts reports each host on which a Raft group has more than one voter.
func sharedHosts(f *Facts) (found []api.Problem) {
	tenants := map[string][]uint64{}
	for i := range f.Members {
		if host := f.hostOf(&f.Members[i]); host != "" {
			tenants[host] = append(tenants[host], f.Members[i].ID)
		}
	}
	for _, host := range slices.Sorted(maps.Keys(tenants)) {
		nodes := f.fellowVoters(tenants[host])
		if len(nodes) == 0 {
			continue
		}
		found = append(found, api.Problem{
			ID: api.ProblemSharedHost, Severity: api.Warning, About: host, Nodes: nodes,
			What:   list(nodes) + " share the host " + host,
			Why:    "They have replicas of the same data, so the loss of that host counts as the loss of several nodes.",
			Remedy: "Move each node to a host of its own. With the Helm chart, set separateHosts.",
		})
	}
	return found
}

// fellowVoters returns the names of those nodes that vote in a group together with another of them.
func (c *Cluster) fellowVoters(ids []uint64) (names []string) {
	for _, g := range c.Groups {
		var voters []string
		for _, id := range ids {
			if slices.Contains(g.Voters, id) {
				voters = append(voters, api.NodeName(id))
			}
		}
		if len(voters) > 1 {
			names = append(names, voters...)
		}
	}
	slices.SortFunc(names, byNumber)
	return slices.Compact(names)
}
