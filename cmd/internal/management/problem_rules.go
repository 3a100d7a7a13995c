package management

import (
	"fmt"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/panics"
)

// panicShownFor is how long a panic stays a problem.
const panicShownFor = 24 * time.Hour

func recentPanics(v *view) (list []api.Problem) {
	for scope, s := range v.panics {
		if scope == panics.Apply || v.now.Sub(s.Last) > panicShownFor { // a stopped group is a problem of its own
			continue
		}
		list = append(list, api.Problem{
			ID: api.ProblemPanic, Severity: api.Warning, Node: v.node, About: string(scope),
			What:   fmt.Sprintf("%s has recovered from a panic (%s)", v.node, scope),
			Why:    fmt.Sprintf("%d since the node started, the last at %s: %s", s.Count, s.Last.UTC().Format(time.RFC3339), s.Value),
			Remedy: `This is a bug in Understudy. Report it with the stack: search the node's log for "recovered from a panic".`,
		})
	}
	return list
}

// stalls returns the entry at which each stalled group is.
func (c *Cluster) stalls() map[uint64]uint64 {
	entries := map[uint64]uint64{}
	for _, r := range c.groups.Locals() {
		if entry, stalled := r.Raft().Stalled(); stalled {
			entries[r.ID] = entry
		}
	}
	return entries
}

func stalledGroups(v *view) (list []api.Problem) {
	for group, entry := range v.stalls {
		about := fmt.Sprintf("group %d", group)
		list = append(list, api.Problem{
			ID: api.ProblemGroupStalled, Severity: api.Critical, Node: v.node, About: about, What: about + " is stalled on " + v.node,
			Why:    fmt.Sprintf("It has work, but has not finished entry %d for seconds. Clients of its vhosts wait.", entry),
			Remedy: "Check the node's disk and processor. A restart applies the entry again: see docs/troubleshooting.md.",
		})
	}
	return list
}

// stoppedRemedy says how to start a group again that has stopped for this reason.
func stoppedRemedy(reason string) string {
	if strings.Contains(reason, ", command id ") {
		return "If another replica has applied the entry, replace this node. If none has, add the command id to the file skip-commands " +
			"of every node and standby node, and restart them: see docs/troubleshooting.md."
	}
	return "Restart the node. If that does not help, remove it from the cluster and let it join again with an empty data folder."
}

// stuck reports whether the group of a vhost is stuck in an entry, or has no replica here.
func (c *Cluster) stuck(vhost string) bool {
	home, ok := c.accounts.Vhost(vhost)
	return ok && !c.groups.TryView(home.Group, func(*core.Machine) {})
}
