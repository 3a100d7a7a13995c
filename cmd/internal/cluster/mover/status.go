package mover

import (
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/limits"
)

// The values of api.ReplicaMove.Step.
const (
	stepCopying      = "copying"
	stepVoting       = "voting"
	stepRetiring     = "retiring"
	stepTransferring = "transferring"
	stepCancelling   = "cancelling"
)

func (s *Service) stepOf(m intent) string {
	g := s.set.Status(m.Group)
	switch {
	case m.Cancelled:
		return stepCancelling
	case m.Kind == placement.Leader:
		return stepTransferring
	case m.Group == groups.System:
		return stepVoting
	case m.To != 0 && !slices.Contains(g.Voters, m.To):
		return stepCopying
	case m.From == 0 || slices.Contains(g.Voters, m.From):
		return stepVoting
	}
	return stepRetiring
}

func row(m placement.Move) api.ReplicaMove {
	return api.ReplicaMove{Group: m.Group, Kind: string(m.Kind), From: m.From, To: m.To, Reason: m.Reason}
}

// Moves returns the moves in progress, without the reasons for waiting.
func (s *Service) Moves() []api.ReplicaMove { return s.rows(s.read(), nil) }

func (s *Service) rows(v *view, reports map[uint64]report) []api.ReplicaMove {
	rows := []api.ReplicaMove{}
	for _, m := range v.Moves {
		r := row(m.move())
		r.Since, r.Step = m.Since, s.stepOf(m)
		for _, report := range reports {
			r.Waiting = max(r.Waiting, report.Waiting[m.Group])
		}
		if reports != nil && m.To != 0 && !m.Cancelled && s.contacts.Down(m.To) > 0 {
			r.Waiting = api.NodeName(m.To) + " is unreachable"
		}
		rows = append(rows, r)
	}
	return rows
}

// Balancing reports whether balancing is on.
func (s *Service) Balancing() bool { return s.read().balancing() }

// RulesError returns why the placement parameter is invalid, or nil. An older release accepted any
// value for that parameter.
func (s *Service) RulesError() error { return s.read().rulesErr }

// Placement returns the moves of replicas and leaders that are in progress or planned. It asks the
// other nodes.
func (s *Service) Placement(ctx context.Context) api.Placement {
	reports, v := s.poll(ctx), s.read()
	p := api.Placement{Balance: v.balancing(), Moves: s.rows(v, reports), Plan: []api.ReplicaMove{}, Unmet: []api.UnmetRule{}}
	if v.rulesErr != nil {
		p.Held = v.rulesErr.Error()
	}
	on := *v
	on.Balance = new(true)
	c := s.cluster(&on)
	for _, m := range placement.Preview(c) {
		r := row(m)
		r.Waiting = limitOf(c, m)
		p.Plan = append(p.Plan, r)
	}
	for _, u := range placement.Unmet(c) {
		p.Unmet = append(p.Unmet, api.UnmetRule{Rule: u.Rule, Groups: u.Groups, Cause: u.Cause, Remedy: u.Remedy})
	}
	return p
}

// limitOf describes the limit that keeps a planned move from starting, or returns "". As in the
// planner, the moves of a node that is down do not count.
func limitOf(c placement.Cluster, planned placement.Move) string {
	if len(c.Moves) >= movesMax {
		return limits.ClusterMoves.Reason()
	}
	for _, id := range []uint64{planned.From, planned.To} {
		moves := 0
		for _, m := range c.Moves {
			if m.From == id || m.To == id {
				moves++
			}
		}
		up := func(n placement.Node) bool { return n.ID == id && n.Down == 0 }
		if moves >= placement.NodeMovesMax && slices.ContainsFunc(c.Nodes, up) {
			return api.NodeName(id) + ": " + limits.NodeMoves.Reason()
		}
	}
	return ""
}

// drainReadTimeout limits the wait for the current state of a drain.
const drainReadTimeout = 3 * time.Second

// Drain returns the progress of a node's drain: its remaining leaderships, replicas, moves and
// clients. It queries the other nodes. Errors: api.NotFound, api.Unavailable.
func (s *Service) Drain(ctx context.Context, id uint64) (api.Drain, error) {
	if !slices.Contains(s.set.Members(), id) {
		return api.Drain{}, api.NotFound{Err: notMember(id)}
	}
	if !s.read().Nodes[id].Draining { // a lagging replica would otherwise report a running drain as cancelled
		limited, cancel := context.WithTimeout(ctx, drainReadTimeout)
		defer cancel()
		if s.catchUp(limited, groups.System) != nil {
			return api.Drain{}, api.Unavailable{Err: s.set.NotServing(groups.System)}
		}
	}
	reports, v := s.poll(ctx), s.read()
	d := api.Drain{Node: id, Draining: v.Nodes[id].Draining, Clients: reports[id].Clients, Leads: []uint64{}, Replicas: []uint64{}}
	d.Moves = slices.DeleteFunc(s.rows(v, reports), func(m api.ReplicaMove) bool { return m.From != id })
	for _, g := range s.set.Statuses() {
		if g.Leader == id {
			d.Leads = append(d.Leads, g.Group)
		}
		if g.Group == groups.System {
			d.Voter = slices.Contains(g.Voters, id)
		} else if isMember(g, id) || len(g.Voters) == 0 { // a group with unknown members may have a replica there
			d.Replicas = append(d.Replicas, g.Group)
		}
	}
	d.Done = d.Draining && !d.Voter && len(d.Replicas)+len(d.Moves)+d.Clients == 0
	return d, nil
}

// Member returns a node's zone, role and drain state. It does not wait for a stalled system group.
func (s *Service) Member(id uint64) (zone string, proxy, draining bool) {
	m := s.read().Nodes[id]
	return m.Zone, m.Proxy, m.Draining
}

// DescribeMembers adds the placement fields, such as the zone, to a listing of members.
func (s *Service) DescribeMembers(rows []api.Member) {
	v, all := s.read(), s.set.Statuses()
	for i := range rows {
		r := &rows[i]
		m := v.Nodes[r.ID]
		r.Zone = m.Zone
		r.Weight = max(m.Weight, 1)
		r.Draining = m.Draining
		r.Replicas = []uint64{}
		if m.Proxy {
			r.Role = api.RoleProxy
			r.Weight = 0
		}
		for _, g := range all[1:] {
			if isMember(g, r.ID) {
				r.Replicas = append(r.Replicas, g.Group)
			}
		}
	}
}

// DescribeGroups adds the placement fields, such as the move in progress, to a listing of groups.
func (s *Service) DescribeGroups(rows []api.Group) {
	v := s.read()
	moves := s.rows(v, nil)
	for i := range rows {
		r := &rows[i]
		if at := slices.IndexFunc(moves, func(m api.ReplicaMove) bool { return m.Group == r.Group }); at >= 0 {
			r.Move = &moves[at]
		}
		if r.Replicas = len(r.Voters); r.Group != groups.System {
			rule := v.rule(r.Group)
			r.Rule = v.ruleName(r.Group)
			r.Class = string(rule.Class())
			r.Replicas = rule.Replicas
		}
	}
}
