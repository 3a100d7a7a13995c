package health

import (
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

// incomingSnapshots reports the first replica of this node that has no room for its snapshot, or
// else the first that is receiving one.
func incomingSnapshots(f *Facts) (found []api.Problem) {
	node := api.NodeName(f.Self)
	for _, g := range f.Groups {
		in := g.Incoming
		p := api.Problem{ID: api.ProblemReplicaBehind, Severity: api.Warning, Nodes: []string{node}}
		if in.Lacking > 0 {
			p.Severity = api.Critical
			p.What = fmt.Sprintf("%s has no disk space to catch up in group %d", node, g.ID)
			p.Why = fmt.Sprintf("It needs a snapshot of %s, and lacks %s. The group has one copy less meanwhile.",
				units.FormatSize(in.Bytes), units.FormatSize(in.Lacking))
			p.Remedy = "Free or enlarge that node's disk, or consume or purge messages. The node then continues by itself."
			return []api.Problem{p}
		}
		if in.Received > 0 && found == nil {
			var progress units.Progress
			progress.Describe(in.Since, 0, in.Bytes)
			p.What = fmt.Sprintf("%s is receiving a snapshot of group %d", node, g.ID)
			p.Why = "It has " + progress.Describe(f.Now, in.Received, in.Bytes) + "."
			p.Remedy = "Wait, and stop none of the group's nodes meanwhile."
			found = append(found, p)
		}
	}
	return found
}
