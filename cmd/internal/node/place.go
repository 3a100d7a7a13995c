package node

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/task"
)

// A cluster manager starts all nodes with the same settings, whenever they come: --cluster and
// --join, and its own number for each as
// --node-id. What a node is then, it finds out here.

// successorStep is by how much the id of a node is above that of the removed one whose place it
// takes: no id is used twice.
const successorStep = 100

// placeTimeout is how long a node with an empty folder waits to hear whether there is a cluster
// already.
const placeTimeout = 3 * time.Second

// findPlace leaves one of --cluster and --join where both are set, and gives a successor its id. It
// is called before anything runs.
func (n *Node) findPlace(ctx context.Context) {
	c := &n.cfg
	if c.Cluster == "" || c.Join == "" {
		return
	}
	if known := n.dir.Identity(); n.dir.Fresh() {
		for removed := n.removedMembers(ctx); slices.Contains(removed, c.NodeID); {
			c.NodeID += successorStep
		}
		first, _ := c.Members() // they were checked
		n.unattended = first[c.NodeID] == ""
	} else if n.unattended = known.Joined; known.Joined && known.NodeID%successorStep == c.NodeID%successorStep {
		c.NodeID = known.NodeID
	}
	if n.unattended {
		// it is what its cluster is
		c.Cluster = ""
		c.Standby = false
	} else {
		c.Join = ""
	}
	if c.NodeID != n.o.Config.NodeID {
		n.log.Info("this node replaces a removed node", "removed", n.o.Config.NodeID, "node", c.NodeID)
	}
	n.o.Config = *c
}

// removedMembers asks the cluster to join for its former members. Where nobody answers there are
// none: the cluster is new. If it is not, its members keep out a node that they know and that has
// lost its data.
func (n *Node) removedMembers(ctx context.Context) []uint64 {
	password, _ := n.cfg.Password() // what is wrong with it, or with the authority, is told where they are needed
	j, err := n.joining(password)
	if err != nil {
		return nil
	}
	defer j.web.CloseIdleConnections()
	for _, u := range n.cfg.JoinURLs() {
		var cluster api.Cluster
		ctx, cancel := context.WithTimeout(ctx, placeTimeout)
		err := j.call(ctx, http.MethodGet, strings.TrimRight(u, "/")+clusterPath, nil, &cluster)
		if cancel(); err == nil {
			return cluster.Removed
		}
		n.log.Info("no cluster is reachable at --join", "reason", err)
	}
	return nil
}

// becomeVoter has an unattended node promoted, once it has caught up, unless it is a proxy or the
// planner decides.
func (n *Node) becomeVoter(ctx context.Context) {
	for n.unattended && !n.cfg.Proxy() {
		if n.Ready() == nil && (n.mover.Planned() || n.management.Placement.PromoteMember(ctx, n.Name(), n.cfg.NodeID) == nil) {
			return
		}
		if !task.Sleep(ctx, joinPause) {
			return
		}
	}
}
