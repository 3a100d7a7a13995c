package simulation

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// startSiteOfGroups starts the site "a", and waits until it is ready.
func startSiteOfGroups(w *World, nodes, groups int) *Site {
	s := w.addSiteOfGroups("a", nodes, groups)
	s.Start()
	w.AwaitReady()
	return s
}

// joinProxy adds a proxy, and waits until it is ready.
func (s *Site) joinProxy() *Node {
	proxy := s.AddJoiner()
	proxy.Config.Role = config.RoleProxy
	proxy.Start()
	s.world.AwaitReady()
	return proxy
}

// replaceQuickly makes the site replace lost nodes, and move leaders again, after a few seconds.
func (s *Site) replaceQuickly() {
	for _, n := range s.Nodes {
		n.Config.ReplaceAfterSeconds = 4
	}
}

// A layout returns nil if the data groups are placed as it requires.
type layout func(groups []api.Group) error

// awaitLayout waits until the node knows of no running or planned move, and the groups pass the
// given placement checks. It returns the data groups.
func (n *Node) awaitLayout(layouts ...layout) (groups []api.Group) {
	n.world.t.Helper()
	n.world.Await("the placement is at rest", func() error {
		if p := mustGet[api.Placement](n, "/api/cluster/placement"); len(p.Moves) > 0 || (p.Balance && len(p.Plan) > 0) {
			return fmt.Errorf("the placement is %+v", p)
		}
		groups = mustGet[[]api.Group](n, "/api/groups")[1:]
		var failures []error
		for _, check := range layouts {
			failures = append(failures, check(groups))
		}
		return errors.Join(failures...)
	})
	return groups
}

// threeAmong returns a check that each group has a leader, and three voters among the nodes.
func threeAmong(nodes []*Node) layout {
	outside := func(id uint64) bool {
		return !slices.ContainsFunc(nodes, func(n *Node) bool { return n.Config.NodeID == id })
	}
	return func(groups []api.Group) error {
		for _, g := range groups {
			if slices.ContainsFunc(g.Voters, outside) || len(g.Voters) != 3 || len(g.Learners) > 0 || g.Leader == 0 {
				return fmt.Errorf("group %d has the voters %v, the learners %v and the leader %d", g.Group, g.Voters, g.Learners, g.Leader)
			}
		}
		return nil
	}
}

// sharedBy returns a check that each group has a leader and three voters among the nodes, and that
// each node's numbers of replicas and leaders are within 1 of an even share.
func sharedBy(nodes []*Node) layout {
	return func(groups []api.Group) error {
		replicas, leaders := map[uint64]float64{}, map[uint64]float64{}
		for _, g := range groups {
			for _, id := range g.Voters {
				replicas[id]++
			}
			leaders[g.Leader]++
		}
		share := float64(len(groups)) / float64(len(nodes))
		for _, n := range nodes {
			if id := n.Config.NodeID; math.Abs(replicas[id]-3*share) > 1 || math.Abs(leaders[id]-share) > 1 {
				return fmt.Errorf("by node, the replicas are %v and the leaders %v", replicas, leaders)
			}
		}
		return threeAmong(nodes)(groups)
	}
}

// vhostPerGroup gives each data group one vhost, and returns their names.
func (s *Site) vhostPerGroup() []string {
	names := []string{""}
	for _, g := range mustGet[[]api.Group](s.contact(), "/api/groups")[2:] {
		name := fmt.Sprint("v", g.Group)
		s.createVhost(name, "")
		names = append(names, name)
	}
	return names
}

// trickleInto starts a light load on each vhost, with the clients spread over the nodes.
func trickleInto(vhosts []string, nodes []*Node) (loads []*Traffic) {
	for i, vhost := range vhosts {
		o := trickle("orders")
		o.Offset = i
		loads = append(loads, startTrafficAt(nodes, vhost, o))
	}
	return loads
}
