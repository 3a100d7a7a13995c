package mover

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/replication"
)

// settleTime is how long this node may take to hear of a change in a remote group.
const settleTime = 2 * time.Second

func isMember(s replication.Status, node uint64) bool {
	return slices.Contains(s.Voters, node) || slices.Contains(s.Learners, node)
}

// holds reports whether a node has a replica of a data group or a vote in the system group.
func (s *Service) holds(node uint64) bool {
	all := s.set.Statuses()
	return slices.Contains(all[0].Voters, node) ||
		slices.ContainsFunc(all[1:], func(g replication.Status) bool { return isMember(g, node) })
}

// uniform reports whether every voter of the system group has a replica of every group, as in all
// clusters of earlier releases.
func (s *Service) uniform(v *view) bool {
	all := s.set.Statuses()
	for _, id := range all[0].Voters {
		isMissing := func(g replication.Status) bool { return len(g.Voters) > 0 && !isMember(g, id) }
		if !v.Nodes[id].Draining && slices.ContainsFunc(all[1:], isMissing) {
			return false
		}
	}
	return true
}

// automatic reports whether the planner balances. It does not in a cluster of up to three equal
// nodes without rules, once they vote in every group: no replica can move there, and package
// replication evens the leaders.
func (s *Service) automatic(v *view, nodes []placement.Node) bool {
	if !v.balancing() {
		return false
	}
	voters := s.set.Status(groups.System).Voters
	weight := 0
	for _, n := range nodes {
		if n.Weight == 0 {
			continue
		}
		if !slices.Contains(voters, n.ID) || (weight != 0 && n.Weight != weight) {
			return true
		}
		weight = n.Weight
	}
	large := len(voters) > placement.TolerantVoters || (len(voters) == placement.TolerantVoters && s.anyLearner(voters))
	return large || len(v.rules) > 0 || !s.uniform(v)
}

// anyLearner reports whether one of the nodes is only a learner of a data group.
func (s *Service) anyLearner(nodes []uint64) bool {
	return slices.ContainsFunc(s.set.Statuses()[1:], func(g replication.Status) bool {
		return slices.ContainsFunc(g.Learners, func(id uint64) bool { return slices.Contains(nodes, id) })
	})
}

// Cluster returns the planner's input as this node sees it. Only the system group's leader knows
// the disks and the traffic at all times.
func (s *Service) Cluster() placement.Cluster { return s.cluster(s.read()) }

func (s *Service) cluster(v *view) placement.Cluster {
	all := s.set.Statuses()
	c := placement.Cluster{Rules: v.rules, ReplaceAfter: s.o.ReplaceAfter, Nodes: s.nodes(v, all)}
	c.Manual = !s.automatic(v, c.Nodes)
	for _, m := range v.Moves {
		c.Moves = append(c.Moves, m.move())
	}
	// A learner that waits for its promotion has weight 0, like a proxy, but keeps its replicas.
	waits := func(id uint64) bool {
		return slices.ContainsFunc(c.Nodes, func(n placement.Node) bool {
			return n.ID == id && n.Weight == 0 && !n.Draining
		}) && !v.Nodes[id].Proxy
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteEnded()
	unsettled := map[uint64]bool{}
	for _, m := range s.ended {
		c.Recent = append(c.Recent, m.move())
		if m.Group < uint64(len(all)) && time.Since(m.at) < settleTime && !shows(all[m.Group], m.intent) {
			unsettled[m.Group] = true
		}
	}
	for _, status := range all {
		g := placement.Group{
			ID: status.Group, Rule: v.ruleName(status.Group), Leader: status.Leader,
			Bytes: s.samples[status.Group].bytes, Traffic: s.samples[status.Group].entries,
			Voters: status.Voters, Learners: slices.DeleteFunc(status.Learners, waits),
		}
		if unsettled[g.ID] || v.founds(g.ID) {
			g.Leader = 0
		}
		if i := slices.IndexFunc(v.Founding, func(f founding) bool { return f.Group == g.ID }); i >= 0 && len(g.Voters) == 0 {
			g.Voters = v.Founding[i].Voters
		}
		c.Groups = append(c.Groups, g)
	}
	return c
}

func (s *Service) nodes(v *view, all []replication.Status) (nodes []placement.Node) {
	s.mu.Lock()
	reports := s.reports
	s.mu.Unlock()
	for _, id := range slices.Concat(all[0].Voters, all[0].Learners) {
		m, r := v.Nodes[id], reports[id]
		n := placement.Node{
			ID:       id,
			Zone:     m.Zone,
			Draining: m.Draining,
			Down:     s.contacts.Down(id),
			Slow:     s.o.Slow(id),
			DiskUsed: r.DiskUsed,
			DiskSize: r.DiskSize,
		}
		n.ReplacedBy = m.ReplacedBy
		votes := func(g replication.Status) bool { return slices.Contains(g.Voters, id) }
		if !m.Proxy && (m.Active || slices.ContainsFunc(all, votes)) {
			n.Weight = max(m.Weight, 1)
		}
		nodes = append(nodes, n)
	}
	return nodes
}

type endedMove struct {
	intent
	at time.Time
}

// noteEnded remembers the moves that have recently disappeared from the replicated state. The
// caller holds mu.
func (s *Service) noteEnded() {
	now := s.view.Load().Moves
	for _, m := range s.seen {
		if !slices.Contains(now, m) {
			s.ended = append(s.ended, endedMove{m, time.Now()})
		}
	}
	s.seen = now
	s.ended = slices.DeleteFunc(s.ended, func(m endedMove) bool { return time.Since(m.at) > min(placement.Pause, s.o.ReplaceAfter) })
}

// shows reports whether a group's status has the result of a move.
func shows(g replication.Status, m intent) bool {
	if m.Kind == placement.Leader {
		return g.Leader == m.To
	}
	left := !isMember(g, m.From) || (m.Group == groups.System && !slices.Contains(g.Voters, m.From))
	return left && (m.To == 0 || slices.Contains(g.Voters, m.To))
}

// sample has a group's size and applied index at the last poll, and the number of entries that it
// applied between the last two polls.
type sample struct{ bytes, applied, entries uint64 }

// report has the facts about a node that are not replicated.
type report struct {
	DiskUsed uint64            `json:"disk_used"`
	DiskSize uint64            `json:"disk_size"`
	Clients  int               `json:"clients"`
	Waiting  map[uint64]string `json:"waiting,omitempty"`
	Bytes    map[uint64]uint64 `json:"bytes,omitempty"` // the size of the messages in each group that the node leads
}

var reportMethod = peer.Method[peer.None, report]{Name: "placement", Timeout: time.Second}

func (s *Service) ownReport(peer.None) report {
	r := report{Clients: s.clients.Open(), Bytes: map[uint64]uint64{}}
	for _, replica := range s.set.Locals()[1:] {
		if s.set.Leads(replica.ID) {
			s.set.TryView(replica.ID, func(m *core.View) {
				_, bytes := m.Live(0, math.MaxUint64)
				r.Bytes[replica.ID] = uint64(max(bytes, 0))
			})
		}
	}
	r.DiskUsed, r.DiskSize = s.o.Disk()
	s.mu.Lock()
	defer s.mu.Unlock()
	r.Waiting = maps.Clone(s.waiting)
	return r
}

// poll asks the reachable members for their unreplicated statistics. A member that does not respond
// keeps its last known disk usage.
func (s *Service) poll(ctx context.Context) map[uint64]report {
	members := s.set.Members()
	reachable := slices.DeleteFunc(slices.Clone(members), func(id uint64) bool { return s.contacts.Down(id) > 0 })
	reports, _ := reportMethod.CallAll(ctx, s.set.Peers(), reachable, peer.None{})
	statuses := s.set.Statuses()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range members {
		if _, answered := reports[id]; !answered {
			reports[id] = report{DiskUsed: s.reports[id].DiskUsed, DiskSize: s.reports[id].DiskSize}
		}
	}
	for _, g := range statuses {
		last := s.samples[g.Group]
		if bytes, ok := reports[g.Leader].Bytes[g.Group]; ok {
			last.bytes = bytes
		}
		s.samples[g.Group] = sample{last.bytes, g.Applied, g.Applied - min(g.Applied, last.applied)}
	}
	s.reports = reports
	return reports
}
