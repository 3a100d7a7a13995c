package standby

import (
	"context"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

// ForcePromote promotes this standby even if that can lose confirmed messages. It revives a
// fenced cluster.
func (s *Site) ForcePromote(ctx context.Context) (api.Promotion, error) {
	switch {
	case NeedsRevival(s.groups):
		return s.revive(ctx)
	case s.groups.Link(groups.System).Revived():
		return s.awaitRevived(ctx)
	}
	if err := s.failover.PrepareForce(ctx); err != nil {
		return api.Promotion{}, err
	}
	return s.promoteStandby(ctx)
}

// NeedsRevival reports whether a fence stops any group of the cluster.
func NeedsRevival(set *groups.Set) bool {
	return slices.ContainsFunc(set.All(), func(id uint64) bool { return set.Link(id).Fence.Fenced })
}

// revive makes this fenced cluster serve again, and returns once it does.
func (s *Site) revive(ctx context.Context) (api.Promotion, error) {
	if err := s.commitRevival(ctx); err != nil {
		return api.Promotion{}, api.Unavailable{Err: fmt.Errorf("this former primary does not serve again yet: %w. "+
			"Start the nodes that are down, and repeat the command. "+
			"If the nodes are permanently lost, stop this one and run: understudy recover --data DIR --force-new-cluster", err)}
	}
	s.log.Warn("this fenced cluster was revived", "gives_up", s.groups.Link(groups.System).Source)
	return s.awaitRevived(ctx)
}

// commitRevival lifts the fences. The cluster then claims the witness's record, which still names the
// lost site.
func (s *Site) commitRevival(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, revivalTimeout)
	defer cancel()
	if err := s.failover.MarkClaim(ctx); err != nil {
		return err
	}
	return Revive(ctx, s.groups, s.revivalPoint(ctx))
}

// awaitRevived returns the report of this cluster's revival once this node serves clients.
func (s *Site) awaitRevived(ctx context.Context) (api.Promotion, error) {
	ctx, cancel := context.WithTimeout(ctx, revivalTimeout)
	defer cancel()
	serves := standbyCluster{s}.Serves
	for err := serves(); err != nil; err = serves() {
		if !task.Sleep(ctx, parkInterval) {
			err = fmt.Errorf("the cluster is the primary, but this node does not serve yet: %w", err)
			return api.Promotion{}, api.Unavailable{Err: err}
		}
	}
	return s.revivalReport(), s.heldBack()
}

func (s *Site) revivalReport() api.Promotion {
	l := s.groups.Link(groups.System)
	return api.Promotion{
		Kind: api.PromotionRevived, Cluster: s.o.Node.ClusterID(), Source: l.Source, Generation: l.Generation.Number,
		Groups: []api.PromotionGroup{}, CompleteUntil: known(l.Stamp),
	}
}

// Revive lifts the fence of every group, gives up the cluster that has replaced this one, and ends
// the log retention for standbys, which need a new initial snapshot. completeUntil is the stated
// recovery point in Unix ms, or 0. The system group is the last, so that after an error the cluster
// is still fenced, and Revive can be repeated.
func Revive(ctx context.Context, set *groups.Set, completeUntil int64) error {
	system := set.Link(groups.System)
	cmd := &entry.LinkRevive{
		Cluster: set.ClusterID(), Generation: nextGeneration(set), CompleteUntil: completeUntil,
		Lost: findSuccessor(system.Fence, set.Node().Holds()).cluster,
	}
	for _, id := range append(slices.Clone(set.Data()), groups.System) {
		if err := reviveGroup(ctx, set, id, cmd); err != nil {
			return fmt.Errorf("group %d has no quorum: %w", id, err)
		}
	}
	for _, h := range set.Node().Holds() {
		if kindOf(h.Name) != health.KindBackup {
			set.Node().UnholdEverywhere(h.Name)
		}
	}
	return nil
}

// nextGeneration returns a generation above that of every cluster that is known to have replaced this
// one. A switchover's fence names none, although its standby may have been promoted.
func nextGeneration(set *groups.Set) entry.Generation {
	highest := set.Link(groups.System).Generation.Number + 1
	for _, id := range set.All() {
		l := set.Link(id)
		highest = max(highest, l.Generation.Number, l.Fence.By.Number)
	}
	return entry.Generation{Number: highest + 1, Cluster: set.ClusterID()}
}

func reviveGroup(ctx context.Context, set *groups.Set, id uint64, cmd *entry.LinkRevive) error {
	if set.Link(id).Role == core.RoleStandby { // the cluster was fenced before its own promotion was complete
		promote := &entry.LinkPromote{Cluster: cmd.Cluster, Generation: set.Link(groups.System).Generation}
		if err := set.CommitLocal(ctx, id, promote, func() bool { return set.Link(id).Role != core.RoleStandby }); err != nil {
			return err
		}
	}
	return set.CommitLocal(ctx, id, cmd, func() bool { return !cmd.Generation.Over(set.Link(id).Generation) })
}
