package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication"
)

const recoverTimeout = 2 * time.Minute

// Recovered is the result of ForceNewCluster.
type Recovered struct {
	Former, ClusterID string
	Groups            []replication.Status
	Discarded         []uint64 // groups that begin empty
	standby.Copy               // the data as it was before
}

// ForceNewCluster makes a stopped node the only voter of every group, under a new cluster id, after
// a majority was lost permanently. Entries that only the other nodes had are lost, and uncommitted
// entries in this node's log become committed. The new id keeps the other nodes from rejoining with
// their old data. A fenced cluster is revived, and a standby stays one. After an error it can be
// called again. o.Config needs Data and Peer. Groups of which the node has no replica are an error,
// unless discard lets them begin empty.
func ForceNewCluster(ctx context.Context, o Options, discard bool) (r Recovered, err error) {
	o.watchReads()
	dir, err := openStopped(o)
	if err != nil {
		return r, err
	}
	if err := requireOwnLog(ctx, o, dir); err != nil {
		return r, errors.Join(err, dir.Close())
	}
	if err := salvageData(ctx, o, dir, groups.System, discard); err != nil {
		return r, errors.Join(err, dir.Close())
	}
	before, err := surveyPresent(ctx, o, dir)
	if errors.Is(err, standby.ErrNoCopy) {
		return r, errors.Join(err, dir.Close())
	}
	if err != nil { // the recovery itself may still work
		o.Logger.Warn("cannot determine the recovery point", "error", err)
	}
	err = offlineIn(ctx, o, dir, func(n *Node) (err error) {
		r, err = n.recover(ctx, before, discard)
		return err
	})
	return r, err
}

// RecoverGroup makes a stopped node the only voter of one data group that has lost its majority
// permanently. The node stays in its cluster. It returns the group's other members, which must
// never run with their data again. If the node has no replica, discard lets the group begin empty.
func RecoverGroup(ctx context.Context, o Options, group uint64, discard bool) (others []uint64, err error) {
	if group == groups.System {
		return nil, errors.New("the system group cannot be recovered alone: use --force-new-cluster")
	}
	err = offline(ctx, o, group, discard, func(n *Node) error {
		r := n.groups.Replica(group)
		switch {
		case r == nil:
			return fmt.Errorf("this node knows no group %d", group)
		case len(r.State.Conf()) == 0 && discard:
			return n.beginEmpty(r.State)
		case len(r.State.Conf()) == 0:
			return fmt.Errorf("this node has no replica of group %d: run this on a node that \"understudy groups list\" names for it. "+
				"If no node has one, --discard-missing gives up the group's queues and messages", group)
		}
		addresses, err := replication.MemberAddresses(r.State.Conf())
		if err != nil {
			return err
		}
		own := addresses[n.plan.Node]
		delete(addresses, n.plan.Node)
		others = slices.Sorted(maps.Keys(addresses))
		return n.stayAlone(r.State, own)
	})
	return others, err
}

// beginEmpty makes this node the only member of a group of which it has no replica.
func (n *Node) beginEmpty(g replication.Machine) error {
	addresses, err := replication.MemberAddresses(n.groups.System().State.Conf())
	own := addresses[n.plan.Node]
	if err != nil || own == "" {
		return errors.Join(errors.New("this node has not finished joining its cluster: run this on another node"), err)
	}
	return n.stayAlone(g, own)
}

// offline opens the store of a stopped node for work on a group, whose damage it removes first.
func offline(ctx context.Context, o Options, group uint64, discard bool, work func(*Node) error) error {
	o.watchReads()
	dir, err := datadir.OpenUsed(o.FS, o.Config.Data, o.program())
	if err != nil {
		return err
	}
	if err := dir.PrepareToWrite(); err != nil {
		return errors.Join(err, dir.Close())
	}
	if err := salvageData(ctx, o, dir, group, discard); err != nil {
		return errors.Join(err, dir.Close())
	}
	return offlineIn(ctx, o, dir, work)
}

// offlineIn opens the store in a directory that is open already for work, and closes both.
func offlineIn(ctx context.Context, o Options, dir *datadir.Dir, work func(*Node) error) (err error) {
	n := newNode(o, dir)
	if n.seed, err = standby.WholeSeed(dir); err != nil {
		return errors.Join(err, n.close(ctx))
	}
	if err := n.take(ctx, n.offlineSteps(ctx)); err != nil {
		return err
	}
	return errors.Join(work(n), n.close(ctx))
}

func (n *Node) recover(ctx context.Context, before standby.Copy, discard bool) (r Recovered, err error) {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	r.Copy = before
	for _, g := range n.groups.Replicas() {
		if len(g.State.Conf()) == 0 {
			r.Discarded = append(r.Discarded, g.ID)
		}
	}
	if slices.Contains(r.Discarded, groups.System) {
		return r, standby.ErrNoCopy
	}
	if len(r.Discarded) > 0 && !discard {
		return r, fmt.Errorf("this node has no replica of the groups %v, so their queues and messages would be lost: "+
			"choose another survivor, restore a backup, or add --discard-missing", r.Discarded)
	}
	for _, g := range n.groups.Locals() {
		if err := n.stayAlone(g.State, n.plan.Peer); err != nil {
			return r, fmt.Errorf("group %d: %w", g.ID, err)
		}
	}
	err = n.withRaft(ctx, func() error {
		r.Former = n.dir.Identity().ClusterID // the system group may not have replayed its log yet
		r.ClusterID = uuid.NewString()
		err := n.renew(ctx, r.ClusterID)
		if err == nil {
			err = n.reviveIfFenced(ctx, &r.Copy)
		}
		if err == nil {
			_, err = n.site.Failover().MarkCopy(ctx, failover.Recovered, r.Former)
		}
		r.Groups = n.groups.Statuses()
		return err
	})
	if err != nil {
		return r, err
	}
	return r, n.dir.ReplaceClusterID(r.ClusterID)
}

// stayAlone makes this node the only member of a group, on disk. Without a replica the group begins
// empty.
func (n *Node) stayAlone(g replication.Machine, address string) error {
	index, term := g.Applied()
	if len(g.Conf()) == 0 {
		return g.ApplyConf(max(index, 1), max(term, 1), replication.FirstMembership(n.plan.Node, address))
	}
	conf, err := replication.SoloMembership(g.Conf(), n.plan.Node, address)
	if err != nil {
		return err
	}
	return g.ApplyConf(index, term, conf)
}

// renew waits until every group has applied its whole log under this node's lead, and replaces the
// cluster's id.
func (n *Node) renew(ctx context.Context, id string) error {
	for _, r := range n.groups.Locals() {
		g := r.Raft()
		if err := g.Await(ctx, func() bool { return n.behind(g.Status()) == "" }); err != nil {
			return fmt.Errorf("not finished: %s; run understudy recover again (%w)", n.behind(g.Status()), err)
		}
	}
	g := n.groups.System().Raft()
	cmd := entry.ClusterInit{ID: id, Former: n.groups.ClusterID()}
	if err := g.Insist(ctx, g.ControlLocal, entry.Append(nil, &cmd), func() bool { return n.groups.ClusterID() == id }); err != nil {
		return fmt.Errorf("not finished: the cluster still has its former id; run understudy recover again (%w)", err)
	}
	return nil
}

// reviveIfFenced lifts the fence of a recovered cluster, which could otherwise neither serve nor
// rejoin under its new id.
func (n *Node) reviveIfFenced(ctx context.Context, before *standby.Copy) error {
	if !standby.NeedsRevival(n.groups) {
		return nil
	}
	if before.Role != api.RoleFenced { // the recovery point does not allow for the other site
		before.Role = api.RoleFenced
		before.CompleteUntil = 0
	}
	return standby.Revive(ctx, n.groups, before.CompleteUntil)
}

// behind returns why a group's recovery is unfinished, or "" once this node is its leader and only
// voter and has applied its whole log.
func (n *Node) behind(s replication.Status) string {
	switch {
	case s.Error != "":
		return fmt.Sprintf("group %d stopped: %s", s.Group, s.Error)
	case s.Leader != n.plan.Node:
		return fmt.Sprintf("group %d has no leader", s.Group)
	case s.Applied < s.LastIndex:
		return fmt.Sprintf("group %d has applied %d of %d entries", s.Group, s.Applied, s.LastIndex)
	case len(s.Voters) != 1:
		return fmt.Sprintf("the log of group %d contained a membership change", s.Group)
	}
	return ""
}
