package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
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
		if !status.Ready || (status.Verdict != "ok" && status.Verdict != "warning") {
			return fmt.Errorf("%s reports %s: %s; %+v", n.Name, status.Verdict, status.Summary, status.Problems)
		}
	}
	return nil
}

// Settled is the check that requires each site to have no replica left to move, and no warning but
// those that its settings or its past explain.
func Settled(w *World) error {
	explained := []string{"port-without-tls", "exposed", api.ProblemNotEncrypted, api.ProblemRuleUnmet}
	if w.conditions.driftMax > 0 {
		explained = append(explained, "clock-skew")
	}
	for _, s := range w.Sites {
		if len(s.reboots) > 0 {
			explained = append(explained, api.ProblemWritesLost)
		}
		if s.hadDamage {
			explained = append(explained, api.ProblemDiskRepaired)
		}
		isProxy := func(n *Node) bool { return n.Config.Role == config.RoleProxy }
		if len(slices.DeleteFunc(slices.Clone(s.Nodes), isProxy)) == 2 {
			explained = append(explained, api.ProblemTwoVoters)
		}
		if s.hadWrongClock {
			explained = append(explained, "cluster-time")
		}
	}
	for _, n := range w.Nodes() {
		var status api.Status
		var placement api.Placement
		if err := errors.Join(w.Operator.Get(n, "/api/status", &status),
			w.Operator.Get(n, "/api/cluster/placement", &placement)); err != nil {
			return err
		}
		for _, p := range status.Problems {
			relays := func(id string) bool { return strings.Contains(p.Why, "has the problem "+id+".") } // the other site's problem
			if !slices.Contains(explained, p.ID) && !slices.ContainsFunc(explained, relays) {
				return fmt.Errorf("%s reports the problem %s: %s. %s", n.Name, p.ID, p.What, p.Why)
			}
		}
		// A node hands over one leadership in 30 s, so spreading the leaders evenly can outlast Timeout.
		movesReplica := func(m api.ReplicaMove) bool { return m.Kind != "leader" }
		if len(placement.Moves) > 0 || slices.ContainsFunc(placement.Plan, movesReplica) {
			return fmt.Errorf("%s reports the moves %+v, and the plan %+v", n.Name, placement.Moves, placement.Plan)
		}
	}
	return nil
}

// Replayable is the check that requires a search of the message history to replay each vhost's log
// up to the present state, at every site. It searches by outcome, because a search by id skips entries.
func Replayable(w *World) error {
	for _, s := range w.Sites {
		for _, vhost := range w.Sites[0].vhosts {
			var h api.MessageHistory
			if err := w.Operator.Get(s.Nodes[0], "/api/message-history/"+vhost+"?outcome=moved&limit=1", &h); err != nil {
				return err
			}
			for _, gap := range h.Gaps {
				if strings.Contains(gap, "the replay") || strings.Contains(gap, "stopped") || strings.Contains(gap, "not searched") {
					return fmt.Errorf("the history of /%s at %s has a gap: %s", vhost, s.Name, gap)
				}
			}
		}
	}
	return nil
}
