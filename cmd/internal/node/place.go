package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/founding"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
)

// An orchestrator starts all nodes with the same --cluster and --join, and gives each an ordinal as
// --node-id. This file decides whether such a node founds the cluster, joins it, or replaces a
// removed node.

// successorIncrement is added to a removed node's id to get the id of its replacement, because ids are
// never reused.
const successorIncrement = 100

// mustJoinFile marks a node that has seen its cluster, and so never founds one.
const mustJoinFile = "must-join"

// placeTimeout is how long a node with an empty data directory waits for an existing cluster to
// respond.
const placeTimeout = 3 * time.Second

// isWaiting begins the answers of a node that has no cluster yet. Released versions send it too, so it must
// not change.
const isWaiting = "the node is waiting "

// findPlace clears either --cluster or --join if both are set, and gives the replacement of a
// removed node its new id. It is the first step of the start.
func (n *Node) findPlace(ctx context.Context) error {
	c := &n.cfg
	if c.Sites != "" {
		return n.takeRole()
	}
	if c.Cluster == "" || c.Join == "" {
		return nil
	}
	mustJoin, err := n.leaveUnformed()
	if err != nil {
		return err
	}
	known := n.dir.Identity()
	if known.ClusterID == "" {
		n.joinURLs = c.JoinURLs()
	}
	if n.dir.Fresh() {
		first, _ := c.Members() // the settings were validated
		// Without an answer, a first member still founds nothing before it has asked the others.
		if cluster, _ := n.clusterAtJoin(ctx); cluster != nil && cluster.ID != "" {
			n.founded = true
			n.takeID(successorID(c.NodeID, cluster.Removed))
			mustJoin = mustJoin || !hasMember(cluster, c.NodeID)
		}
		n.unattended = mustJoin || first[c.NodeID] == "" || (n.founded && len(first) == 1)
	} else {
		n.unattended = known.Joined
		if (known.Joined || known.JoinedBefore) && known.NodeID%successorIncrement == c.NodeID%successorIncrement {
			n.takeID(known.NodeID)
		}
	}
	switch {
	case n.unattended:
		n.becomeJoiner()
	case known.JoinedBefore: // a recovered node has its members on disk, and --cluster may not list its id
		c.Cluster = ""
		c.Join = ""
	default:
		c.Join = ""
	}
	n.o.Config = *c
	return nil
}

func hasMember(cluster *api.Cluster, id uint64) bool {
	return slices.ContainsFunc(cluster.Members, func(m api.Member) bool { return m.ID == id })
}

// joinIfExcluded restarts a first member as a joining node if the cluster at --join exists without it, as after a restore
// into another node. The node could otherwise found a second cluster as soon as that one is away.
func (n *Node) joinIfExcluded(ctx context.Context) {
	for !n.unattended && len(n.joinURLs) > 0 && n.ClusterID() == "" && task.Sleep(ctx, joinPause) {
		cluster, _ := n.clusterAtJoin(ctx)
		if cluster == nil || cluster.ID == "" || hasMember(cluster, n.cfg.NodeID) || n.ClusterID() != "" {
			continue
		}
		if err := n.dir.Replace(mustJoinFile, nil); err != nil {
			n.log.Warn("cannot record that this node must join its cluster", "error", err)
			continue
		}
		n.log.Warn("the cluster exists without this node, which starts again to join it", "cluster", cluster.ID)
		n.restart()
		return
	}
}

// leaveUnformed reports whether the node has seen a cluster that exists without it. It then moves the files of its own
// attempt to form one aside.
func (n *Node) leaveUnformed() (mustJoin bool, err error) {
	known := n.dir.Identity()
	if mustJoin, err = n.dir.Has(mustJoinFile); !mustJoin || n.dir.Fresh() || known.ClusterID != "" {
		return mustJoin, err
	}
	return true, n.dir.SetAside(filepath.Join(datadir.LeftDir, "unformed"), clusterFiles)
}

// becomeJoiner clears the settings with which the node would found a cluster. A joining node takes its
// members, its role and its data from the cluster.
func (n *Node) becomeJoiner() {
	n.unattended = true
	n.cfg.Cluster = ""
	n.cfg.Standby = false
	if n.cfg.LinkSeed == n.cfg.NodeID {
		n.cfg.LinkSeed = 0
	}
	n.o.Config = n.cfg
}

// foundsAlone reports whether the node is about to found a cluster by itself, at an address that
// other nodes may have joined before. Discovery and invitations have their own checks.
func (n *Node) foundsAlone() bool {
	c := &n.cfg
	first, _ := c.Members() // the settings were validated
	if !n.dir.Fresh() || len(first) > 1 || c.Join != "" || c.PairFile != "" || n.plan != nil {
		return false
	}
	host, _, _ := net.SplitHostPort(first[c.NodeID])
	return len(n.joinURLs) > 0 || (host != "" && !platform.IsLoopback(host) && !net.ParseIP(host).IsUnspecified())
}

// lookForCluster makes the only first member join its cluster, if that exists already.
func (n *Node) lookForCluster(ctx context.Context) error {
	if !n.foundsAlone() {
		return nil
	}
	return n.joinIfFound(ctx)
}

// joinIfFound listens for an existing cluster, and makes the node join it.
func (n *Node) joinIfFound(ctx context.Context) error {
	port, err := peerPort(n)
	if err != nil {
		return err
	}
	n.showWaiting("it checks whether the cluster exists already")
	ask := func(ctx context.Context) (bool, error) {
		cluster, err := n.clusterAtJoin(ctx)
		return cluster != nil, err
	}
	n.found, err = discovery.Lookout{Transport: port, Ask: ask, Waiting: n.showWaiting}.Search(ctx)
	switch {
	case errors.Is(err, founding.ErrExists):
	case err != nil, n.found.ID == 0:
		return explainPeerPort(err)
	case n.found.ID != n.cfg.NodeID && (len(n.joinURLs) == 0 || n.found.ID%successorIncrement != n.cfg.NodeID%successorIncrement):
		return fmt.Errorf("cluster %s expects its node %d at this peer address: start with --node-id %[2]d, or choose another --peer",
			n.found.Cluster, n.found.ID)
	default:
		n.takeID(n.found.ID)
	}
	n.log.Warn("the data directory is empty, but the cluster exists: this node joins it")
	n.cfg.Join = strings.Join(n.joinURLs, ",")
	n.becomeJoiner()
	n.loader.pending.Store(nil)
	return nil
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

// clusterAtJoin returns the cluster that a node at --join belongs to, or nil. An error means that one
// of those nodes has not answered whether it has a cluster.
func (n *Node) clusterAtJoin(ctx context.Context) (_ *api.Cluster, unanswered error) {
	if len(n.joinURLs) == 0 {
		return nil, nil
	}
	password, _ := n.cfg.Password() // later steps report an unusable password or CA file
	j, err := n.joining(password)
	if err != nil {
		return nil, err
	}
	defer j.web.CloseIdleConnections()
	for _, u := range n.joinURLs {
		var cluster api.Cluster
		ctx, cancel := context.WithTimeout(ctx, placeTimeout)
		err := j.call(ctx, http.MethodGet, strings.TrimRight(u, "/")+clusterPath, nil, &cluster)
		cancel()
		switch {
		case err == nil && cluster.ID != "", errors.Is(err, errLogin): // a node that checks logins has a cluster
			return &cluster, nil
		case err != nil && !errors.As(err, new(noCluster)):
			unanswered = fmt.Errorf("%s: %w", u, err)
		}
	}
	return nil, unanswered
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
