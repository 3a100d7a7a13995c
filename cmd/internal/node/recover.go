package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/datadir"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication"
)

const recoverTimeout = 2 * time.Minute

// Recovered says what ForceNewCluster has made.
type Recovered struct {
	Former, ClusterID string
	Groups            []replication.Status
}

// ForceNewCluster makes a stopped node the only voter of every group, under a new cluster id, after
// a majority was lost permanently. Entries that only the other nodes had are lost, and uncommitted
// entries in this node's log become committed. The new id keeps the other nodes from rejoining with
// their old data. After an error it can be called again. o.Config needs Data, NodeID and Peer.
func ForceNewCluster(ctx context.Context, o Options) (Recovered, error) {
	dir, err := datadir.OpenUsed(o.FS, o.Config.Data, o.program())
	if err != nil {
		return Recovered{}, err
	}
	if err := dir.PrepareToWrite(); err != nil {
		return Recovered{}, errors.Join(err, dir.Close())
	}
	o.Config.NodeID, o.Config.Groups, o.Config.Cluster = dir.Identity().NodeID, dir.Identity().Groups, ""
	n := newNode(o, dir)
	r, err := n.recover(ctx)
	return r, errors.Join(err, n.release())
}

func (n *Node) recover(ctx context.Context) (r Recovered, err error) {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	if err := n.claim(ctx, nil); err != nil {
		return r, err
	}
	if err := n.openStore(); err != nil {
		return r, err
	}
	for _, g := range n.groups.Locals() {
		if err := n.stayAlone(g.State); err != nil {
			return r, fmt.Errorf("group %d: %w", g.ID, err)
		}
	}
	if err := n.startRaft(""); err != nil {
		return r, err
	}
	r.Former = n.groups.ClusterID()
	r.ClusterID = uuid.NewString()
	err = n.renew(ctx, r.ClusterID)
	r.Groups = n.groups.Statuses()
	if err = errors.Join(err, n.raft.Stop(ctx)); err != nil {
		return r, err
	}
	return r, n.dir.ReplaceClusterID(r.ClusterID)
}

// stayAlone rewrites a group's membership, on disk.
func (n *Node) stayAlone(g replication.Machine) error {
	conf, err := replication.SoloMembership(g.Conf(), n.cfg.NodeID, n.cfg.Peer)
	if err != nil {
		return err
	}
	index, term := g.Applied()
	return g.ApplyConf(index, term, conf)
}

// renew waits until every group has applied its whole log under this node's lead, and replaces the cluster's id.
func (n *Node) renew(ctx context.Context, id string) error {
	for _, r := range n.groups.Locals() {
		g := r.Raft()
		if err := g.Await(ctx, func() bool { return n.behind(g.Status()) == "" }); err != nil {
			return fmt.Errorf("not finished: %s; run understudy recover again (%w)", n.behind(g.Status()), err)
		}
	}
	g := n.groups.System().Raft()
	cmd := entry.ClusterInit{ID: id, Former: n.groups.ClusterID()}
	if err := g.Insist(ctx, g.Control, entry.Append(nil, &cmd), func() bool { return n.groups.ClusterID() == id }); err != nil {
		return fmt.Errorf("not finished: the cluster still has its former id; run understudy recover again (%w)", err)
	}
	return nil
}

// behind says why a group does not lead itself yet or has entries to apply, "" if it is whole.
func (n *Node) behind(s replication.Status) string {
	switch {
	case s.Error != "":
		return fmt.Sprintf("group %d stopped: %s", s.Group, s.Error)
	case s.Leader != n.cfg.NodeID:
		return fmt.Sprintf("group %d has no leader", s.Group)
	case s.Applied < s.LastIndex:
		return fmt.Sprintf("group %d has applied %d of %d entries", s.Group, s.Applied, s.LastIndex)
	case len(s.Voters) != 1:
		return fmt.Sprintf("the log of group %d contained a membership change", s.Group)
	}
	return ""
}
