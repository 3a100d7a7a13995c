package adminclient

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// PlacementPath is the API path of the running and planned moves of replicas and leaders.
const PlacementPath = "/api/cluster/placement"

// MemberPath returns the API path of a member of the cluster.
func MemberPath(id uint64) string { return "/api/cluster/members/" + strconv.FormatUint(id, 10) }

// AwaitDrain waits until a node is drained. It fails if the drain is cancelled.
func (c *Client) AwaitDrain(id uint64) (d api.Drain, err error) {
	err = c.Await(func() (string, error) {
		d = api.Drain{}
		if err := c.Fetch(MemberPath(id)+"/drain", &d); err != nil || d.Done {
			return "", err
		}
		if !d.Draining {
			return "", fmt.Errorf("the drain of node %d was cancelled", id)
		}
		left := fmt.Sprintf("node %d has %s, %s and %s left",
			id, console.Counted(len(d.Leads), "leader"), console.Counted(len(d.Replicas), "replica"), console.Counted(d.Clients, "client"))
		if len(d.Moves) > 0 {
			left += fmt.Sprintf("; group %d: %s", d.Moves[0].Group, DescribeMove(d.Moves[0]))
		}
		return left, nil
	})
	return d, err
}

// ReplaceMember adds the node next, waits until it runs, and then drains and removes the node old.
// It returns the resulting members. After an interruption it can be called again.
func (c *Client) ReplaceMember(old uint64, next api.NewMember) ([]api.Member, error) {
	var cluster api.Cluster
	if err := c.Fetch("/api/cluster", &cluster); err != nil {
		return nil, err
	}
	former, there := memberOf(cluster, old)
	switch {
	case !there && !slices.Contains(cluster.Removed, old):
		return nil, fmt.Errorf("node %d is not a member of the cluster", old)
	case cluster.Node == old:
		return nil, fmt.Errorf("--admin-url is that of node %d, which is to be removed: use another node's", old)
	case former.Role == api.RoleProxy:
		next.Role = api.RoleProxy
	}
	if err := c.admit(next); err != nil {
		return nil, err
	}
	var p api.Placement
	if there && c.Fetch(PlacementPath, &p) == nil && p.Held == "" { // otherwise both nodes have every group
		if err := c.Post(fmt.Sprint(MemberPath(old), "/drain?replaced_by=", next.ID), nil); err != nil {
			return nil, err
		}
		if _, err := c.AwaitDrain(old); err != nil {
			return nil, err
		}
	}
	var after api.Cluster
	err := errors.Join(c.Delete(MemberPath(old)), c.Fetch("/api/cluster", &after))
	return after.Members, err
}

// admit adds a node, waits until it runs, and promotes it unless it is a proxy.
func (c *Client) admit(next api.NewMember) error {
	if err := c.Post("/api/cluster/members", next); err != nil {
		return err
	}
	return c.Await(func() (string, error) {
		var cluster api.Cluster
		err := c.Fetch("/api/cluster", &cluster)
		m, _ := memberOf(cluster, next.ID)
		switch {
		case err != nil:
		case !m.Running:
			return fmt.Sprintf("waiting for node %d: start it with --node-id %d --peer %s --join %s",
				next.ID, next.ID, next.Address, c.URL), nil
		case m.Role != api.RoleProxy:
			err = c.Post(MemberPath(next.ID)+"/promote", nil)
		}
		return "", err
	})
}

func memberOf(cluster api.Cluster, id uint64) (api.Member, bool) {
	if i := slices.IndexFunc(cluster.Members, func(m api.Member) bool { return m.ID == id }); i >= 0 {
		return cluster.Members[i], true
	}
	return api.Member{}, false
}

// AddGroups adds Raft groups to a placement rule until it has g.Total, or adds count groups if
// g.Total is 0. It returns all groups of the rule.
func (c *Client) AddGroups(g api.NewGroups, count int) ([]api.Group, error) {
	var rows []api.Group
	read := func() error {
		rows = nil
		err := c.Fetch("/api/groups", &rows)
		rows = slices.DeleteFunc(rows, func(row api.Group) bool { return row.Rule != g.Rule })
		return err
	}
	if err := read(); err != nil {
		return nil, err
	}
	g.Total = cmp.Or(g.Total, len(rows)+count)
	err := c.Await(func() (string, error) {
		had := len(rows)
		err := c.Post("/api/groups", g)
		if read() == nil && len(rows) == had && errors.As(err, new(api.Unavailable)) { // no progress, as on a standby
			return "", fmt.Errorf("%v (to repeat it, use --total %d)", err, g.Total)
		}
		return "", err
	})
	return rows, err
}

// AwaitMove waits until a replica has moved, and returns its Raft group. It fails if the move is
// cancelled or undone.
func (c *Client) AwaitMove(m api.NewMove) (api.Group, error) {
	var g api.Group
	var ended time.Time
	err := c.Await(func() (string, error) {
		var p api.Placement
		var rows []api.Group
		if err := c.Fetch(PlacementPath, &p); err != nil {
			return "", err
		}
		if err := c.Fetch("/api/groups", &rows); err != nil {
			return "", err
		}
		for _, running := range p.Moves {
			if running.Group == m.Group && running.From == m.From && running.To == m.To {
				return fmt.Sprintf("group %d: %s", m.Group, DescribeMove(running)), nil
			}
		}
		if i := slices.IndexFunc(rows, func(g api.Group) bool { return g.Group == m.Group }); i >= 0 {
			g = rows[i]
		}
		if !slices.Contains(g.Voters, m.From) && (m.To == 0 || slices.Contains(g.Voters, m.To)) {
			return "", nil
		}
		// A node without a replica hears of the new voters a moment later.
		if ended = cmp.Or(ended, time.Now()); time.Since(ended) < 2*time.Second {
			return "finishing", nil
		}
		return "", fmt.Errorf("the move was cancelled or undone, and group %d has the voters %s: see \"understudy groups plan\"",
			m.Group, console.Joined(g.Voters))
	})
	return g, err
}

// DescribeMove describes a move of a replica or leader, with its current step if it is in progress.
func DescribeMove(m api.ReplicaMove) string {
	noun := "replica"
	if m.Kind == string(placement.Leader) {
		noun = "leader"
	} else if m.Group == placement.SystemGroup {
		noun = "vote"
	}
	text := fmt.Sprintf("%s from node %d to node %d", noun, m.From, m.To)
	if m.From == 0 {
		text = fmt.Sprintf("new %s on node %d", noun, m.To)
	} else if m.To == 0 {
		text = fmt.Sprintf("remove the %s of node %d", noun, m.From)
	}
	if m.Waiting != "" && m.Step == "" {
		return fmt.Sprintf("%s (waiting)", text)
	} else if m.Waiting != "" {
		return fmt.Sprintf("%s (%s: %s)", text, m.Step, m.Waiting)
	} else if m.Step != "" {
		return fmt.Sprintf("%s (%s)", text, m.Step)
	}
	return text
}
