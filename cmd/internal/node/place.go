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

// An orchestrator starts all nodes with the same --cluster and --join, and gives each an ordinal as
// --node-id. This file decides whether such a node founds the cluster, joins it, or replaces a
// removed node.

// successorIncrement is added to a removed node's id to get the id of its replacement, because ids are
// never reused.
const successorIncrement = 100

// placeTimeout is how long a node with an empty data directory waits for an existing cluster to
// respond.
const placeTimeout = 3 * time.Second

// findPlace clears either --cluster or --join if both are set, and gives the replacement of a
// removed node its new id. It runs before the steps of the start.
func (n *Node) findPlace(ctx context.Context) {
	c := &n.cfg
	if c.Cluster == "" || c.Join == "" {
		return
	}
	known := n.dir.Identity()
	if n.dir.Fresh() {
		n.takeID(successorID(c.NodeID, n.removedMembers(ctx)))
		first, _ := c.Members() // the settings were validated
		n.unattended = first[c.NodeID] == ""
	} else {
		n.unattended = known.Joined
		if (known.Joined || known.JoinedBefore) && known.NodeID%successorIncrement == c.NodeID%successorIncrement {
			n.takeID(known.NodeID)
		}
	}
	switch {
	case n.unattended: // a joining node takes its members and its role from the cluster
		c.Cluster = ""
		c.Standby = false
	case known.JoinedBefore: // a recovered node has its members on disk, and --cluster may not list its id
		c.Cluster = ""
		c.Join = ""
	default:
		c.Join = ""
	}
	n.o.Config = *c
}

// successorID returns id, or the id of its replacement if a node with that id has been removed.
func successorID(id uint64, removed []uint64) uint64 {
	for slices.Contains(removed, id) {
		id += successorIncrement
	}
	return id
}

// takeID sets the node's id. It must be called before the node has claimed its data directory.
func (n *Node) takeID(id uint64) {
	if id != n.cfg.NodeID {
		n.log.Info("this node replaces a removed node", "removed", n.cfg.NodeID, "node", id)
	}
	n.cfg.NodeID = id
	n.o.Config.NodeID = id
}

// removedMembers returns the ids that the cluster at --join has removed. If no node responds, it
// assumes a new cluster and returns nil. That is safe, because an existing cluster refuses a member
// that has lost its data.
func (n *Node) removedMembers(ctx context.Context) []uint64 {
	password, _ := n.cfg.Password() // later steps report an unusable password or CA file
	j, err := n.joining(password)
	if err != nil {
		return nil
	}
	defer j.web.CloseIdleConnections()
	for _, u := range n.cfg.JoinURLs() {
		var cluster api.Cluster
		ctx, cancel := context.WithTimeout(ctx, placeTimeout)
		err := j.call(ctx, http.MethodGet, strings.TrimRight(u, "/")+clusterPath, nil, &cluster)
		cancel()
		if err == nil {
			return cluster.Removed
		}
		n.log.Info("no cluster is reachable at --join", "reason", err)
	}
	return nil
}

// becomeVoter makes this node a voter once it has caught up, if it has joined automatically, under
// an orchestrator or with --pair-file. It does nothing for a proxy, or if the placement planner
// chooses the voters.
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
