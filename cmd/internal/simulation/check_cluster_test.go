package simulation

import (
	"fmt"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// EqualReplicas is the check that requires the replicas of each group at a site to have applied the
// same entries, with the same result.
func EqualReplicas(w *World) error {
	for _, s := range w.Sites {
		first := map[uint64]api.Group{}
		for _, n := range s.Nodes {
			var groups []api.Group
			if err := w.Operator.Get(n, "/api/groups", &groups); err != nil {
				return err
			}
			for _, g := range groups {
				switch other, seen := first[g.Group]; {
				case g.Role == "remote":
				case !seen:
					first[g.Group] = g
				case g.Applied != other.Applied || g.Fingerprint != other.Fingerprint:
					return fmt.Errorf("group %d has the state %s at entry %d on %s, and %s at entry %d on another node",
						g.Group, g.Fingerprint, g.Applied, n.Name, other.Fingerprint, other.Applied)
				}
			}
		}
	}
	return nil
}

// Healthy is the check that requires every node to be ready, and to report no critical problem.
func Healthy(w *World) error {
	for _, n := range w.Nodes() {
		var status api.Status
		if err := w.Operator.Get(n, "/api/status", &status); err != nil {
			return err
		}
		if !status.Ready || status.Verdict != "ok" && status.Verdict != "warning" {
			return fmt.Errorf("%s reports %s: %s", n.Name, status.Verdict, status.Summary)
		}
	}
	return nil
}
