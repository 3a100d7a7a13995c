package standby

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/linkmode"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/replication"
)

// This file keeps replication between clusters correct while replicas move and groups are added.

// guardTimeout is how long a client waits for a new group to start holding its confirms for the
// standby.
const guardTimeout = 5 * time.Second

// Enter makes a group ready for this node's clients (see groups.Set.Enter). While automatic
// failover is possible, it also waits until the group holds its confirms for the standby, which a
// new group does not do at first.
func (s *Site) Enter(ctx context.Context, group uint64) error {
	if err := s.groups.Enter(ctx, group); err != nil {
		return err
	}
	if err := s.awaitAsked(ctx); err != nil {
		return err
	}
	if err := linkmode.Enter(ctx, s.groups, group); err != nil {
		return err
	}
	guarded := func() bool {
		system := s.groups.Link(groups.System).Guard
		return !system.Holds() || !system.Over(s.groups.Link(group).Guard)
	}
	if guarded() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, guardTimeout)
	defer cancel()
	if s.groups.Await(ctx, group, guarded) != nil {
		return fmt.Errorf("automatic failover does not cover group %d yet: try again, or check understudy standby status", group)
	}
	return nil
}

// MayRetire returns nil if a node's replica of a group may be discarded, and otherwise the standby
// or backup that still needs its log. The wait ends with that reader's retention at the latest.
func (s *Site) MayRetire(ctx context.Context, group, node uint64) error {
	return s.groups.Node().MayRetire(ctx, group, node, func(reader string) bool { return kindOf(reader) != health.KindFormerPrimary })
}

// linkLog returns a group's log for standbys and backups. The group must be one that groups.Set.All
// lists.
func (s *Site) linkLog(group uint64) replication.LinkLog {
	return s.groups.Node().LinkLog(s.groups.Replicas()[group].Raft())
}

// logs returns the log of every group. Do not change the map.
func (s *Site) logs() map[uint64]source.Log {
	ids := s.groups.All()
	if known := s.served.Load(); known != nil && len(*known) == len(ids) {
		return *known
	}
	logs := map[uint64]source.Log{}
	for _, id := range ids {
		logs[id] = s.linkLog(id)
	}
	s.served.Store(&logs)
	return logs
}

// concernsRemote reports whether the predicate holds is true for some group without a replica here
// whose confirms depend on the standby's position in group. Each group depends on its own position
// and on the system group's.
func (s *Site) concernsRemote(group uint64, holds func(id uint64) bool) bool {
	ids := []uint64{group}
	if group == groups.System {
		ids = s.groups.Data()
	}
	return slices.ContainsFunc(ids, func(id uint64) bool {
		_, local := s.groups.Local(id)
		return !local && holds(id)
	})
}

// waitsElsewhere reports whether a group without a replica here holds its confirms for the
// standby's progress in the given group.
func (s *Site) waitsElsewhere(group uint64) bool {
	return s.concernsRemote(group, func(id uint64) bool { return s.groups.Link(id).Confirms != entry.GateOff })
}

// Readers returns the last entry of a group that each standby and backup has.
func (s *Site) Readers(ctx context.Context, group uint64) (map[string]uint64, error) {
	positions, err := s.groups.Node().Readers(ctx, group)
	maps.DeleteFunc(positions, func(reader string, _ uint64) bool { return kindOf(reader) == health.KindFormerPrimary })
	return positions, err
}
