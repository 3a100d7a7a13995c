package simulation

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// addSiteOfGroups adds a cluster, not yet started, with the given number of data groups.
func (w *World) addSiteOfGroups(name string, nodes, groups int) *Site {
	s := w.AddSite(name, nodes)
	for _, n := range s.Nodes {
		n.Config.Groups = groups
	}
	return s
}

func (s *Site) killNodes() {
	for _, n := range s.Nodes {
		n.Kill()
	}
}

// contact returns a running node, to which an operator can send requests.
func (s *Site) contact() *Node { return s.Running()[0] }

// awaitLeaderOf returns the node that leads a group.
func (s *Site) awaitLeaderOf(group int) (leader *Node) {
	s.world.Await(fmt.Sprintf("group %d of site %s has a leader", group, s.Name), func() error {
		for _, v := range s.views() {
			if group < len(v.groups) && v.groups[group].Role == "leader" {
				leader = v.node
				return nil
			}
		}
		return errors.New("no node leads it")
	})
	return leader
}

// neighbour returns the next of the nodes that formed the site.
func (n *Node) neighbour() *Node { return n.Site.Nodes[int(n.Config.NodeID)%n.Site.founders] }

// createVhost creates a vhost with the settings in a JSON text, and waits until every running node
// admits its clients.
func (s *Site) createVhost(name, settings string) {
	s.contact().awaitSubmit(http.MethodPut, "/api/vhosts/"+name, settings)
	for _, n := range s.Running() {
		n.awaitText("/api/vhosts/"+name+"/permissions", user)
	}
}

// linkedSites are a simulation's two sites, in the roles with which they began.
type linkedSites struct {
	*World
	primary, standby *Site
}

// addLinkedSites adds a primary and its standby, which share LinkToken. It starts no node.
func addLinkedSites(w *World, primaryNodes, standbyNodes, groups int) linkedSites {
	p := linkedSites{w, w.addSiteOfGroups("a", primaryNodes, groups), w.addSiteOfGroups("b", standbyNodes, groups)}
	for _, n := range w.Nodes() {
		n.ServeLink()
	}
	for _, n := range p.standby.Nodes {
		n.Config.Standby = true
		n.Config.LinkSource = strings.Join(p.primary.LinkAddresses(), ",")
		n.Config.LinkTokenFile = n.WriteFile("presented-token", LinkToken)
	}
	return p
}

// chooseAsync makes this primary asynchronous, unless it has a witness.
func (s *Site) chooseAsync() {
	if s.Nodes[0].Config.Witness == "" {
		s.contact().awaitSubmit(http.MethodPut, "/api/global-parameters/"+api.ModeParameter, `{"value":{"link-confirm":"async"}}`)
	}
}

// start starts both sites, and waits until the standby has caught up. Without a witness, the mode is async.
func (p linkedSites) start() linkedSites {
	p.primary.Start()
	p.standby.Start()
	p.AwaitReady()
	p.primary.chooseAsync()
	p.awaitCaughtUp()
	return p
}

// appliedIndexes returns, for each group, the last entry that a running node of a site has applied.
func (s *Site) appliedIndexes() map[uint64]uint64 {
	applied := map[uint64]uint64{}
	for _, n := range s.Running() {
		for _, g := range mustGet[[]api.Group](n, "/api/groups") {
			applied[g.Group] = max(applied[g.Group], g.Applied)
		}
	}
	return applied
}

// awaitCaughtUp waits until the standby's running nodes have all that the primary has applied now.
func (p linkedSites) awaitCaughtUp() {
	p.t.Helper()
	applied := p.primary.appliedIndexes()
	behind := func(g api.LinkGroup) bool { return g.Position.Index < applied[g.Group] }
	for _, n := range p.standby.Running() {
		p.Await(n.Name+" has caught up", func() error {
			var l api.Link
			if err := p.Operator.Get(n, "/api/link", &l); err != nil ||
				len(l.Groups) != len(applied) || slices.ContainsFunc(l.Groups, behind) {
				return fmt.Errorf("it is at %+v, and the primary at %v (error: %v)", l.Groups, applied, err)
			}
			return nil
		})
	}
}

func (p linkedSites) cutLink() (heal func()) {
	return partition(p.World, Names(p.primary.Nodes), Names(p.standby.Nodes))
}

// linkPolicy returns the body of a policy for a whole vhost.
func linkPolicy(definition string) string {
	return `{"pattern":".*","apply-to":"vhost","definition":` + definition + `}`
}

// linkPolicyPath is the API path of the policy that configures the default vhost's replication.
const linkPolicyPath = "/api/policies/%2F/link"

// oneOrThree returns the size of a site: the cheaper one for odd seeds, which include the default.
func oneOrThree(w *World) int {
	if w.seed%2 == 1 {
		return 1
	}
	return 3
}
