package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/replication/transport"
)

const (
	// unreachableAfter is for how long a member's answer is trusted. Members are asked every second.
	unreachableAfter = 3 * time.Second
	// outdatedAfter is the age at which a member's own assessment is too old to be used.
	outdatedAfter = 5 * time.Second
)

// Service returns the basic part of the health status: role, readiness and members. Assess adds the
// rest; the routes that load balancers poll need only this part.
func (c *Cluster) Service() api.Status {
	s := api.Status{Node: c.name(), Role: c.role(), Ready: c.NotReady == "", Reason: c.NotReady, Nodes: []api.NodeStatus{}}
	s.Avoid = c.whyAvoided()
	s.Incomplete = c.Incomplete
	s.Filling = c.Filling
	s.AwaitsPeers = c.AwaitsPeers
	var running []uint64
	for i := range c.Members {
		m := &c.Members[i]
		n := c.status(m)
		n.CutOffFrom = c.cutOffFrom(m)
		n.IncompleteReplicas = c.incompleteAt(m)
		s.Nodes = append(s.Nodes, n)
		if !m.Voter {
			continue
		}
		s.Quorum.Voters++
		if n.State == api.NodeRunning {
			running = append(running, m.ID)
		}
		if n.Answers() {
			s.Quorum.Reachable++
		}
	}
	broken := BrokenPathsOf(s.Nodes)
	s.Quorum.Tolerates = broken.Connected(running) - majority(s.Quorum.Voters)
	c.weaken(&s, broken)
	switch {
	case strings.Contains(s.Reason, transport.OlderRelease), c.Founding: // that says why there is no quorum
	case !s.Ready && !c.excluded() && c.quorumLost():
		s.Reason = fmt.Sprintf("no quorum: %d of %d nodes reachable", s.Quorum.Reachable, s.Quorum.Voters)
	case !s.Ready:
	case s.Role == api.RoleStandby:
		s.Reason = "this cluster is a standby: it serves no clients until it is promoted"
	case s.Role == api.RoleFenced:
		s.Reason = "this cluster is a former primary: another cluster serves the clients"
	default:
		s.Active = true
	}
	return s
}

func (c *Cluster) name() string { return api.NodeName(c.Self) }

func (c *Cluster) role() string {
	switch {
	case c.Standby:
		return api.RoleStandby
	case c.Fence.Fenced:
		return api.RoleFenced
	}
	return api.RolePrimary
}

func majority(voters int) int { return voters/2 + 1 }

func (c *Cluster) status(m *Member) api.NodeStatus {
	n := api.NodeStatus{ID: m.ID, Name: api.NodeName(m.ID), State: api.NodeRunning, Zone: m.Zone, Proxy: m.Proxy, Draining: m.Draining}
	if m.ID == c.Self {
		n.ContactAge = new(0.0)
		n.Reason = c.NotReady
	} else if m.Report != nil {
		n.ContactAge = new(m.Silence.Seconds())
		n.Reason = m.Report.NotReady
	}
	switch {
	case m.Fault != nil:
		n.State = api.NodeExcluded
		n.Reason = m.Fault.Cause
	case m.ID != c.Self && m.Silence > unreachableAfter:
		n.State = api.NodeUnreachable
		n.Reason = ""
	case m.ID != c.Self && (m.Report == nil || m.Failed):
		n.State = api.NodeUnknown
		n.Reason = ""
	case n.Reason != "":
		n.State = api.NodeNotReady
	case m.ID != c.Self && duration(m.Report.Age) > outdatedAfter:
		n.State, n.Reason = api.NodeNotReady, fmt.Sprintf("its self-check has not finished for %v", rounded(m.Report.Age))
	}
	return n
}

// in returns the members that are in one of the states.
func (c *Cluster) in(states ...string) (members []*Member) {
	for i := range c.Members {
		if m := &c.Members[i]; slices.Contains(states, c.status(m).State) {
			members = append(members, m)
		}
	}
	return members
}

// answers reports whether m is another member whose report is current.
func (c *Cluster) answers(m *Member) bool {
	return m.ID != c.Self && m.Report != nil && m.Silence <= unreachableAfter
}

// answering returns the other members whose reports are current.
func (c *Cluster) answering() (members []*Member) {
	for i := range c.Members {
		if m := &c.Members[i]; c.answers(m) {
			members = append(members, m)
		}
	}
	return members
}

// excluded reports whether this node runs but cannot take part in its cluster. Its view of the
// other nodes is then worthless.
func (c *Cluster) excluded() bool {
	return slices.ContainsFunc(c.Members, func(m Member) bool { return m.ID == c.Self && m.Fault != nil })
}

func voters(members []*Member) (names []string) {
	for _, m := range members {
		if m.Voter {
			names = append(names, api.NodeName(m.ID))
		}
	}
	return names
}

func (c *Cluster) voterCount() (n int) {
	for _, m := range c.Members {
		if m.Voter {
			n++
		}
	}
	return n
}

func (c *Cluster) quorumLost() bool {
	all := c.voterCount()
	return all > 0 && all-len(voters(c.in(api.NodeUnreachable, api.NodeExcluded))) < majority(all)
}

// heardByOthers reports whether any member that this node can reach has recently heard from the
// given node.
func (c *Cluster) heardByOthers(id uint64) bool {
	return slices.ContainsFunc(c.answering(), func(m *Member) bool {
		silence, asked := m.Report.Silence[id]
		return asked && duration(silence)+m.Silence <= unreachableAfter
	})
}

// leftBehindRemedy is for a fenced node that the rejoin of its site does not know, such as one that
// was added during the failover.
const leftBehindRemedy = "If the other nodes have rejoined as a standby without this one, " +
	"stop this node and move its data aside. Then add it to their cluster as a new node."

func excludedNodes(f *Facts) (found []api.Problem) {
	for _, m := range f.in(api.NodeExcluded) {
		remedy := sentence(m.Fault.Remedy)
		if f.Fence.Fenced && m.ID != f.Self {
			remedy += " " + leftBehindRemedy
		}
		found = append(found, api.Problem{
			ID: api.ProblemNodeExcluded, Severity: api.Critical, Node: api.NodeName(m.ID),
			What: api.NodeName(m.ID) + " is running, but cannot take part in the cluster",
			Why:  sentence("The " + m.Fault.Cause), Remedy: remedy,
		})
	}
	return found
}

// secondCluster reports a cluster that was founded on emptied volumes while the nodes with the data were away.
func secondCluster(f *Facts) []api.Problem {
	if f.Claimant == "" || f.role() != api.RolePrimary {
		return nil
	}
	return []api.Problem{{
		ID: api.ProblemSecondCluster, Severity: api.Critical, Node: f.name(),
		What: "Another cluster has a member at the address of " + f.name(),
		Why:  "The node at " + f.Claimant + " has that cluster's data, and is refused. This cluster may have begun on emptied volumes.",
		Remedy: `Keep every data directory until "understudy queues list" at each cluster shows which has the messages. To return to ` +
			"the other cluster, move this one's messages, and restart its nodes with empty directories. Otherwise stop the other's nodes.",
	}}
}

func unreachableNodes(f *Facts) (found []api.Problem) {
	for _, m := range f.in(api.NodeUnreachable) {
		if f.excluded() || f.heardByOthers(m.ID) {
			continue
		}
		p := api.Problem{
			ID: api.ProblemNodeSilent, Severity: api.Warning, Node: api.NodeName(m.ID), What: api.NodeName(m.ID) + " is unreachable",
			Why: fmt.Sprintf("It has not answered at %s for %v. It is stopped, frozen or cut off.%s",
				m.Address, m.Silence.Round(time.Second), f.dispensable(m)),
			Remedy: fmt.Sprintf("Start the node, or repair the network. If it is permanently lost: understudy nodes delete %d", m.ID),
		}
		if m.Stuck {
			p.Why = fmt.Sprintf("Small packets reach it at %s, but data does not.%s", m.Address, f.dispensable(m))
			p.Remedy = stuckRemedy
		}
		found = append(found, p)
	}
	return found
}

const stuckRemedy = "Check the MTU and the packet loss of the network between the nodes, and of any VPN or overlay."

func (f *Facts) anyStuck() bool {
	return slices.ContainsFunc(f.Members, func(m Member) bool { return m.Stuck })
}

// partitions reports pairs of running nodes that cannot reach each other.
func partitions(f *Facts) []api.Problem {
	var pairs, nodes []string
	for path := range BrokenPathsOf(f.Service().Nodes) {
		a := api.NodeName(path[0])
		b := api.NodeName(path[1])
		pairs = append(pairs, a+" and "+b+" cannot reach each other.")
		nodes = append(nodes, a, b)
	}
	if len(pairs) == 0 || f.excluded() {
		return nil
	}
	slices.Sort(pairs)
	slices.SortFunc(nodes, byNumber)
	nodes = slices.Compact(nodes)
	p := api.Problem{
		ID: api.ProblemPartition, Severity: api.Warning, Nodes: nodes, What: "Network partition between " + list(nodes),
		Why:    strings.Join(pairs, " ") + " Other nodes reach them.",
		Remedy: "Check the firewalls, the routes and the packet loss between the peer ports of these nodes.",
	}
	if f.anyStuck() {
		p.Remedy = stuckRemedy
	}
	if slices.ContainsFunc(f.in(api.NodeNotReady), func(m *Member) bool { return slices.Contains(nodes, api.NodeName(m.ID)) }) {
		p.Severity = api.Critical
		p.Why = p.Why + " A node that cannot reach the leader of a group does not serve that group's vhosts."
	}
	return []api.Problem{p}
}

func leaderlessGroups(f *Facts) []api.Problem {
	var groups []uint64
	var unlocated *Group // this node knows none of its replicas
	absent := f.absent()
	for _, g := range f.Groups {
		leaderless := g.Leader == 0 || (f.quorumLost() && hasID(absent, g.Leader)) // a learner never forgets its leader
		if leaderless && g.Error == "" && (f.quorumLost() || len(g.waitsFor(f.absentFrom(&g, absent))) == 0) {
			groups = append(groups, g.ID)
			if unlocated == nil && g.Remote && len(g.Voters) == 0 {
				unlocated = &g
			}
		}
	}
	explained := f.ReadOnly != "" || slices.ContainsFunc(f.in(api.NodeUnreachable), func(m *Member) bool { return f.heardByOthers(m.ID) })
	if len(groups) == 0 || f.excluded() || (explained && !f.quorumLost()) {
		return nil
	}
	p := api.Problem{
		ID: api.ProblemNoLeader, Severity: api.Critical,
		What:   "No leader in " + counted("group", groups) + " on " + f.name(),
		Why:    "A quorum is reachable, but no election has succeeded. The vhosts of these groups are unavailable on this node.",
		Remedy: "Check the nodes' logs, disks and load, and the network between their peer ports.",
	}
	if unlocated != nil {
		p.Remedy += " " + f.discardRemedy(unlocated, absent)
	}
	switch missing := voters(f.in(api.NodeUnreachable, api.NodeExcluded)); {
	case f.Founding && len(missing) > 0:
		p.Nodes = missing
		p.What = "The cluster has not formed: it waits for " + list(missing)
		p.Why = f.name() + " is empty, and a node that does not answer may have the data of an existing cluster."
		p.Remedy = "Start those nodes, or repair the network. To begin without them, remove them from the setting cluster, and " +
			"restart the others with empty data directories."
	case f.quorumLost():
		p.Nodes = missing
		p.What = fmt.Sprintf("No quorum: %d of %d nodes reachable", f.Service().Quorum.Reachable, f.voterCount())
		p.Why = fmt.Sprintf("%s cannot reach %s, so it cannot commit anything.", f.name(), list(p.Nodes))
		p.Remedy = "Start those nodes, or repair the network. If they are permanently lost, promote a standby, or stop this node and run: understudy recover --data DIR --force-new-cluster"
	}
	if f.anyStuck() {
		p.Why += " Small packets reach other nodes, but data does not."
		p.Remedy = stuckRemedy
	}
	return []api.Problem{p}
}

// unreadyRemedy returns the remedy for a node that is not ready.
func (f *Facts) unreadyRemedy(id uint64) string {
	for _, g := range f.Groups {
		if f.hasMember(id) && slices.Contains(g.Removed, id) {
			return fmt.Sprintf("Group %d has given this node up, in a recovery or an unfinished removal. "+
				"Remove it from the cluster: understudy nodes delete %d", g.ID, id)
		}
	}
	return "Wait if the node is starting or catching up. Otherwise check its log, its disk and its network."
}

// unreadyNodes keeps the verdict from being ok when no other rule knows why a node is not ready.
func unreadyNodes(f *Facts) (found []api.Problem) {
	add := func(id uint64, name, reason string) {
		found = append(found, api.Problem{
			ID:       api.ProblemNotReady,
			Severity: api.Warning,
			Node:     name,
			What:     name + " is not ready",
			Why:      sentence("The reason: " + reason),
			Remedy:   f.unreadyRemedy(id),
		})
	}
	drained := slices.ContainsFunc(f.Members, func(m Member) bool { return m.ID == f.Self && f.drained(&m) })
	if f.NotReady != "" && !drained { // even if this node is not a member
		add(f.Self, f.name(), f.NotReady)
	}
	for _, m := range f.in(api.NodeNotReady) {
		if m.ID != f.Self && !f.drained(m) {
			add(m.ID, api.NodeName(m.ID), f.status(m).Reason)
		}
	}
	return found
}

func mixedVersions(f *Facts) []api.Problem {
	nodes := map[string][]string{f.Version: {f.name()}}
	for _, m := range f.Members {
		if m.ID != f.Self && m.Report != nil {
			nodes[m.Report.Version] = append(nodes[m.Report.Version], api.NodeName(m.ID))
		}
	}
	if len(nodes) < 2 {
		return nil
	}
	var parts []string
	for version, names := range nodes {
		parts = append(parts, list(names)+" with "+version)
	}
	slices.Sort(parts)
	return []api.Problem{{
		ID: api.ProblemVersions, Severity: api.Warning, What: "The nodes have run different versions for a week",
		Why: "There are " + strings.Join(parts, "; ") + ".", Remedy: "Upgrade the remaining nodes, then run: understudy upgrade finish",
	}}
}
