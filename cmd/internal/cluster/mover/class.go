package mover

import (
	"context"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

func relaxes(r placement.Rule) bool { return r.Sync == placement.SyncConfirmed }

// MayLoseEntries reports whether a data group may apply entries before they are synced.
func (s *Service) MayLoseEntries(group uint64) bool {
	return s.view.Load().rule(group).Sync != placement.SyncDisk || s.set.Status(group).Durability.Confirmed
}

// recordClasses makes each group that this node leads record whether its rule has the confirmed
// class. A group needs that in its own log, to handle a loss in the same way on every replica.
func (s *Service) recordClasses(ctx context.Context, v *view) error {
	if len(s.outdatedClasses(v)) == 0 || s.set.ReadOnly() != nil {
		return nil
	}
	v, err := s.current(ctx) // a restarting node replays old rules
	if err != nil {
		return err
	}
	for _, id := range s.outdatedClasses(v) {
		if err := s.set.Propose(id, entry.Append(nil, &entry.Relax{On: relaxes(v.rule(id))})); err != nil {
			return err
		}
	}
	return task.Again
}

// outdatedClasses returns the groups that this node leads, and whose class is not their rule's.
func (s *Service) outdatedClasses(v *view) (ids []uint64) {
	for _, id := range s.set.Data() {
		g := s.set.Status(id)
		if g.Leader == s.set.Self() && g.Durability.Confirmed != relaxes(v.rule(id)) {
			ids = append(ids, id)
		}
	}
	return ids
}
