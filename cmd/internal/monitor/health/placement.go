package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
)

const (
	// stuckAfter is how long a move may take before it is a problem.
	stuckAfter = 10 * time.Minute
	// lossShownFor is how long a possible loss in the memory class stays a problem.
	lossShownFor = 24 * time.Hour
)

// weaken lowers the tolerated failures to those of the weakest data group.
func (c *Cluster) weaken(s *api.Status, broken BrokenPaths) {
	running := map[uint64]bool{}
	incomplete := map[uint64][]api.IncompleteReplica{}
	for _, n := range s.Nodes {
		running[n.ID] = n.State == api.NodeRunning
		incomplete[n.ID] = n.IncompleteReplicas
	}
	for _, g := range c.Groups {
		voting := slices.DeleteFunc(slices.Clone(g.Voters), func(id uint64) bool { return !running[id] || (id == c.Self && g.Doubtful) })
		tolerates := broken.Connected(voting) - majority(len(g.Voters))
		if tolerates > 0 {
			copies := slices.DeleteFunc(voting, func(id uint64) bool { return api.FindIncomplete(incomplete[id], g.ID) != nil })
			tolerates = max(0, broken.Connected(copies)-majority(len(g.Voters)))
		}
		if len(g.Voters) == 0 { // this node has not heard from the group, which may have no quorum
			tolerates = 0
		}
		if (len(g.Voters) > 0 || g.Leader == 0) && tolerates < s.Quorum.Tolerates && !(g.Single && tolerates == 0) {
			s.Quorum.Tolerates = tolerates
			s.Quorum.Weakest = g.ID
		}
	}
}

// votes reports whether a member is known to be a voter of any group.
func (c *Cluster) votes(m *Member) bool {
	return m.Voter || slices.ContainsFunc(c.Groups, func(g Group) bool { return slices.Contains(g.Voters, m.ID) })
}

// drained reports whether a draining node has no votes left. It is then unready on purpose.
func (c *Cluster) drained(m *Member) bool { return m.Draining && !c.votes(m) }

// dispensable returns a sentence if no quorum depends on a member, and otherwise "".
func (c *Cluster) dispensable(m *Member) string {
	switch {
	case m.Proxy:
		return " It is a proxy, so no quorum depends on it."
	case c.votes(m):
		return ""
	}
	return " It is a voter of no group, so no quorum depends on it."
}

// down returns the members that take no part in the cluster, as far as any node can tell.
func (c *Cluster) down() (members []*Member) {
	return slices.DeleteFunc(c.in(api.NodeUnreachable, api.NodeExcluded), func(m *Member) bool {
		return m.Fault == nil && c.heardByOthers(m.ID)
	})
}

func missingReplicas(f *Facts) []api.Problem {
	groups := placement.Underreplicated(f.Placement.Cluster)
	if len(groups) == 0 || f.excluded() || f.quorumLost() {
		return nil
	}
	p := api.Problem{
		ID: api.ProblemFewReplicas, Severity: api.Warning, What: "Too few replicas in " + counted("group", groups),
		Why:    "The placement rules ask for more replicas, and the cluster has nodes for them. Until they exist, fewer nodes may fail.",
		Remedy: "Wait until the replicas are copied. To see the progress: understudy groups plan",
	}
	if f.Placement.Manual {
		p.Remedy = "Balancing is off. Turn it on: understudy groups balance on"
	}
	return []api.Problem{p}
}

// unpromotedNodes reports the learners that no planner promotes, because the cluster is too small.
func unpromotedNodes(f *Facts) (found []api.Problem) {
	if f.voterCount() >= placement.TolerantVoters || f.excluded() || f.quorumLost() {
		return nil
	}
	for _, m := range f.in(api.NodeRunning) {
		if m.Voter || m.Proxy || m.Draining {
			continue
		}
		name := api.NodeName(m.ID)
		found = append(found, api.Problem{
			ID: api.ProblemUnpromoted, Severity: api.Warning, Node: name, What: name + " has joined, but is not a voter",
			Why:    "A cluster with fewer than three voters tolerates no failure, and promotes no new node by itself.",
			Remedy: fmt.Sprintf("Once three nodes run: understudy nodes promote %d", m.ID),
		})
	}
	return found
}

// twoVoters reports a cluster that is less available than a single node.
func twoVoters(f *Facts) []api.Problem {
	isThird := func(m Member) bool { return !m.Voter && !m.Proxy }
	if f.voterCount() != 2 || slices.ContainsFunc(f.Members, isThird) || f.excluded() || f.quorumLost() {
		return nil
	}
	return []api.Problem{{
		ID:       api.ProblemTwoVoters,
		Severity: api.Warning,
		What:     "A cluster of two nodes tolerates no failure",
		Why:      "A quorum needs both nodes. While either one is stopped, even for a restart, the other refuses all clients.",
		Remedy:   "Add a third node.",
	}}
}

func unmetRules(f *Facts) (found []api.Problem) {
	if err := f.Placement.RulesError; err != "" {
		return []api.Problem{{
			ID: api.ProblemRuleUnmet, Severity: api.Warning, What: "The placement rules are invalid",
			Why: sentence("The fault: " + err), Remedy: "Correct or delete the global parameter placement.",
		}}
	}
	if len(f.Placement.Nodes) == 0 || f.excluded() || f.quorumLost() {
		return nil
	}
	for _, u := range placement.Unmet(f.Placement.Cluster) {
		found = append(found, api.Problem{
			ID: api.ProblemRuleUnmet, Severity: api.Warning, About: u.Rule, What: "The placement rule " + u.Rule + " cannot be met",
			Why: sentence("It is met as far as possible, but " + u.Cause), Remedy: sentence("To meet it, " + u.Remedy),
		})
	}
	return found
}

func stuckMoves(f *Facts) (found []api.Problem) {
	for _, m := range f.Placement.Running {
		age := f.Now.Sub(time.UnixMilli(m.Since))
		if age < stuckAfter {
			continue
		}
		move := placement.Move{Group: m.Group, Kind: placement.Kind(m.Kind), From: m.From, To: m.To, Reason: m.Reason}
		found = append(found, api.Problem{
			ID: api.ProblemMoveStuck, Severity: api.Warning, About: fmt.Sprint("group ", m.Group),
			What:   fmt.Sprintf("A move in group %d has not ended", m.Group),
			Why:    fmt.Sprintf("It began %v ago, and its step is %s (%v).", age.Round(time.Minute), m.Step, move),
			Remedy: "A large replica takes this long to copy. Otherwise find out what the move waits for: understudy groups plan",
		})
	}
	return found
}

func blockedDrains(f *Facts) (found []api.Problem) {
	for _, n := range f.Placement.Nodes {
		if !n.Draining || f.excluded() || f.quorumLost() {
			continue
		}
		if err := placement.CheckDrain(f.Placement.Cluster, n.ID); err != nil {
			name := api.NodeName(n.ID)
			found = append(found, api.Problem{
				ID: api.ProblemDrainBlocked, Severity: api.Warning, Node: name, What: "The drain of " + name + " cannot finish",
				Why:    sentence("The reason: " + err.Error()),
				Remedy: fmt.Sprintf("Start or add a node, or cancel the drain: understudy nodes drain %d --cancel", n.ID),
			})
		}
	}
	return found
}

func lostUnconfirmedWrites(g Group) api.Problem {
	return api.Problem{
		ID: api.ProblemWritesLost, Severity: api.Warning, About: fmt.Sprint("group ", g.ID),
		What: fmt.Sprintf("Group %d may have lost its last 100 ms of acknowledgements and unconfirmed messages", g.ID),
		Why: fmt.Sprintf("Its rule has sync: confirmed, and the hosts of a majority of its replicas failed together. "+
			"It continued at %s with every confirmed message.", g.LostAt.UTC().Format(time.RFC3339)),
		Remedy: "Expect repeated deliveries, which are flagged as redelivered. Resend messages that were published without confirms.",
	}
}

func lostWrites(f *Facts) (found []api.Problem) {
	for _, g := range f.Groups {
		if g.LostAt.IsZero() || f.Now.Sub(g.LostAt) > lossShownFor {
			continue
		}
		if g.Reverted {
			found = append(found, revertedGroup(g))
			continue
		}
		if g.Confirmed {
			found = append(found, lostUnconfirmedWrites(g))
			continue
		}
		found = append(found, api.Problem{
			ID: api.ProblemWritesLost, Severity: api.Warning, About: fmt.Sprint("group ", g.ID),
			What: fmt.Sprintf("Group %d may have lost its last 100 ms of confirmed messages", g.ID),
			Why: fmt.Sprintf("Its rule has sync: memory, and the hosts of a majority of its replicas failed together. It continued from the longest log at %s.",
				g.LostAt.UTC().Format(time.RFC3339)),
			Remedy: "Publish the messages from just before the failure again. " +
				"Check the standby, which may need a new copy of the data: understudy standby status",
		})
	}
	return found
}
