package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	membersPath = "/api/cluster/members"
	// siteNodesMax limits the nodes that the operator adds, because each costs processor time.
	siteNodesMax = 4
)

func clusterSubcommands() map[string]subcommand {
	return map[string]subcommand{
		"vhosts move": {
			routes: []string{"/api/vhosts/{}/move POST", "/api/vhosts/{}/move DELETE"}, role: api.RolePrimary,
			shownAt: vhostMovePath(queueVhost), invent: (*disasterRun).anyVhostMove, run: (*disasterRun).moveVhost,
		},
		"groups move": {
			routes: []string{"/api/cluster/moves POST", "/api/cluster/moves/{} DELETE"}, role: api.RolePrimary,
			shownAt: "/api/cluster/placement", invent: (*disasterRun).anyReplicaMove, run: (*disasterRun).moveReplica,
		},
		"groups add": plainRequest(api.RolePrimary, http.MethodPost, "/api/groups", api.NewGroups{Total: 3}),
		"groups balance": {
			routes: []string{"/api/cluster/balance PUT"}, invent: oneOf("on", "off"),
			run: func(d *disasterRun, at *Node, line commandLine) error {
				return d.send(at, http.MethodPut, "/api/cluster/balance", api.Balance{On: new(line.has("on"))}, nil)
			},
		},
		"nodes add": {routes: []string{membersPath + " POST"}, shownAt: "/api/cluster/placement", run: (*disasterRun).addNode},
		"nodes promote": {
			routes: []string{membersPath + "/{}/promote POST"}, invent: anyMember(""),
			run: func(d *disasterRun, at *Node, line commandLine) error {
				return d.send(at, http.MethodPost, membersPath+"/"+line.word(0)+"/promote", nil, nil)
			},
		},
		"nodes drain": {
			routes: []string{membersPath + "/{}/drain POST", membersPath + "/{}/drain DELETE"}, shownAt: "/api/cluster/placement",
			invent: anyMember("", "", "--cancel"),
			run: func(d *disasterRun, at *Node, line commandLine) error {
				return d.send(at, line.beginOrCancel(), membersPath+"/"+line.word(0)+"/drain", nil, nil)
			},
		},
		"nodes delete": {routes: []string{membersPath + "/{} DELETE"}, invent: anyMember("", "--force"), run: (*disasterRun).deleteNode},
		"nodes transfer-leader": {
			routes: []string{"/api/cluster/transfer-leader POST"},
			invent: func(_ *disasterRun, at *Node, random *rand.Rand) string {
				return fmt.Sprint(random.IntN(3), " ", Pick(random, at.Site.Nodes).memberID())
			},
			run: func(d *disasterRun, at *Node, line commandLine) error {
				transfer := api.Transfer{Group: numberIn(line.word(0)), ID: numberIn(line.word(1))}
				return d.send(at, http.MethodPost, "/api/cluster/transfer-leader", transfer, nil)
			},
		},
	}
}

// beginOrCancel returns the HTTP method of a subcommand that has the flag --cancel.
func (c commandLine) beginOrCancel() string {
	if c.has("--cancel") {
		return http.MethodDelete
	}
	return http.MethodPost
}

// anyMember returns a function that picks a node's id, and one of some flags.
func anyMember(flags ...string) func(*disasterRun, *Node, *rand.Rand) string {
	return func(_ *disasterRun, at *Node, random *rand.Rand) string {
		return fmt.Sprint(Pick(random, at.Site.Nodes).memberID(), " ", Pick(random, flags))
	}
}

// groupOf returns the group of a vhost as a node knows it, or 0.
func (d *disasterRun) groupOf(at *Node, vhost string) uint64 {
	var v api.Vhost
	_ = d.Operator.Get(at, "/api/vhosts/"+vhost, &v) // the command then makes no sense, which is allowed
	return v.Group
}

func (d *disasterRun) anyVhostMove(at *Node, _ *rand.Rand) string {
	return fmt.Sprint(queueVhost, " --to-group ", d.groupOf(at, queueVhost)%2+1)
}

func (d *disasterRun) moveVhost(at *Node, line commandLine) error {
	move := api.NewVhostMove{ToGroup: numberIn(line.value("--to-group"))}
	return d.send(at, line.beginOrCancel(), vhostMovePath(line.word(0)), move, nil)
}

// anyReplicaMove moves, adds or removes a replica of a vhost's group. It prefers a group that some
// node lacks, and as the destination a node that is a learner already.
func (d *disasterRun) anyReplicaMove(at *Node, random *rand.Rand) string {
	var groups []api.Group
	id := d.groupOf(at, d.vhosts[len(d.vhosts)-1])
	if random.IntN(6) == 0 {
		id = d.groupOf(at, queueVhost)
	}
	if d.Operator.Get(at, "/api/groups", &groups) != nil || id >= uint64(len(groups)) || len(groups[id].Voters) == 0 {
		return "1 --from 1 --to 2"
	}
	g := groups[id]
	targets := slices.Concat(g.Learners, g.Learners, g.Learners)
	for _, n := range at.Site.Nodes {
		if !slices.Contains(g.Voters, n.memberID()) {
			targets = append(targets, n.memberID())
		}
	}
	from := Pick(random, g.Voters)
	switch {
	case len(targets) == 0:
		return fmt.Sprint(id, " --from ", from)
	case random.IntN(10) == 0:
		return fmt.Sprint(id, " --to ", Pick(random, targets))
	}
	return fmt.Sprint(id, " --from ", from, " --to ", Pick(random, targets))
}

func (d *disasterRun) moveReplica(at *Node, line commandLine) error {
	if line.has("--cancel") {
		return d.send(at, http.MethodDelete, "/api/cluster/moves/"+line.word(0), nil, nil)
	}
	move := api.NewMove{Group: numberIn(line.word(0)), From: numberIn(line.value("--from")), To: numberIn(line.value("--to"))}
	return d.send(at, http.MethodPost, "/api/cluster/moves", move, nil)
}

// addNode adds a member, and starts its node.
func (d *disasterRun) addNode(at *Node, _ commandLine) error {
	s := at.Site
	if len(s.Nodes) >= siteNodesMax {
		return errors.New("the operator has no more machines")
	}
	n := s.AddJoiner()
	settings := d.settings[d.founders[s][0]]
	settings.NodeID, settings.Peer, settings.Cluster, settings.Join = n.Config.NodeID, n.Config.Peer, "", n.Config.Join
	d.settings[n] = settings
	n.TuneRaft, n.MayRefuse = at.TuneRaft, true
	d.empty(n)
	err := d.send(at, http.MethodPost, membersPath, api.NewMember{ID: n.Config.NodeID, Address: n.Config.Peer}, nil)
	if refused(err) {
		d.dismiss(n)
		return err
	}
	n.Start()
	return err
}

// deleteNode removes a member. With --force, the product gives up the groups of which that node has
// the only replica.
func (d *disasterRun) deleteNode(at *Node, line commandLine) error {
	n := at.Site.nodeWithID(numberIn(line.word(0)))
	wasLeaving := n != nil && n.leaving.Swap(true)
	err := d.send(at, http.MethodDelete, fmt.Sprint(membersPath, "/", line.word(0), "?force=", line.has("--force")), nil, nil)
	if !refused(err) && line.has("--force") {
		d.histories.giveUp(streamVhost, time.Time{})
	}
	switch {
	case n == nil:
	case err == nil:
		d.dismiss(n)
	case refused(err):
		n.leaving.Store(wasLeaving)
	}
	return err
}

// joinOthers gives the other nodes of a site empty data directories, and lets them join a node.
func (d *disasterRun) joinOthers(first *Node) {
	for _, n := range first.Site.Nodes {
		if n != first {
			d.empty(n)
			n.Config.Cluster = fmt.Sprint(first.Config.NodeID, "=", first.Config.Peer)
			n.Config.LinkSource = first.Config.LinkSource
			n.Config.Join = first.AdminURL()
		}
	}
	first.Site.Start()
	d.replaced[first.Site] = true
}
