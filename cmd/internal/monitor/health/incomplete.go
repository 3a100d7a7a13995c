package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// incompleteAt returns the replicas of a member that do not count as copies.
func (c *Cluster) incompleteAt(m *Member) []api.IncompleteReplica {
	switch {
	case m.ID == c.Self:
		return c.IncompleteReplicas
	case c.answers(m):
		return m.Report.IncompleteReplicas
	}
	return nil
}

// absentFrom returns the absent members, and the voters of a group that have lost their replicas and
// cannot catch up.
func (c *Cluster) absentFrom(g *Group, absent []*Member) []*Member {
	for i := range c.Members {
		m := &c.Members[i]
		if r := api.FindIncomplete(c.incompleteAt(m), g.ID); r != nil && r.Blocked && !hasID(absent, m.ID) {
			absent = append(slices.Clip(absent), m)
		}
	}
	return absent
}

func incompleteReplicas(f *Facts) []api.Problem {
	if len(f.IncompleteReplicas) == 0 {
		return nil
	}
	var groups []uint64
	for _, r := range f.IncompleteReplicas {
		groups = append(groups, r.Group)
	}
	first := f.IncompleteReplicas[0]
	return []api.Problem{{
		ID: api.ProblemReplicaIncomplete, Severity: api.Warning, Node: f.name(),
		What:   f.name() + " has no complete copy of " + counted("group", groups),
		Why:    fmt.Sprintf("In group %d, %s. Until then, fewer nodes may fail.", first.Group, first.Reason),
		Remedy: "Start any member that is down. Stop no other node, and replace no other volume, until the node has copied the data.",
	}}
}

func revertedGroup(g Group) api.Problem {
	return api.Problem{
		ID: api.ProblemWritesLost, Severity: api.Warning, About: fmt.Sprint("group ", g.ID),
		What: fmt.Sprintf("Group %d may have lost confirmed messages", g.ID),
		Why: fmt.Sprintf("Its only replica was on a data directory that was an older copy, or damaged. It continued from there at %s.",
			g.LostAt.UTC().Format(time.RFC3339)),
		Remedy: "Publish the missing messages again, or restore the group's vhosts from a backup. A standby may still have them.",
	}
}
