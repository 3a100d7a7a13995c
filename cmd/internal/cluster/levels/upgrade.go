package levels

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// finishTimeout limits the wait for all groups to reach the new feature level.
const finishTimeout = 10 * time.Second

// Upgrade returns the progress of an upgrade. versions are the releases that the members run, in the
// order of groups.Set.Members, and may be nil.
func (s *Service) Upgrade(versions []string) api.Upgrade {
	members, standbys := s.readers()
	for i := range min(len(members), len(versions)) {
		members[i].Version = versions[i]
	}
	u := api.Upgrade{
		Level:   s.groups.Level(groups.System),
		Next:    s.o.Reads,
		Readers: slices.Concat(members, standbys),
		HeldBy:  []string{},
	}
	u.PostponedUntil = s.postponed()
	for _, r := range members {
		u.Next = max(u.Next, r.Level)
	}
	for _, r := range u.Readers {
		if max(r.Level, s.assumed()) < u.Next {
			u.HeldBy = append(u.HeldBy, r.Name)
		}
	}
	if rise := s.rise(); len(u.HeldBy) == 0 && u.Level < u.Next && rise.Level == u.Next {
		u.At = &rise.From
	}
	return u
}

// FinishUpgrade raises the cluster's feature level to the one that all nodes and standbys support.
// It returns once this node sees that level in every group.
func (s *Service) FinishUpgrade(ctx context.Context) error {
	if err := s.groups.ReadOnly(); err != nil {
		return err
	}
	u := s.Upgrade(nil)
	if len(u.HeldBy) > 0 {
		return api.Conflict{
			Err: fmt.Errorf("an older version still runs on %s: upgrade there first", strings.Join(u.HeldBy, ", ")),
		}
	}
	raised := func() bool {
		return !slices.ContainsFunc(s.groups.All(), func(g uint64) bool { return s.groups.Level(g) < u.Next })
	}
	if raised() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	// A rise of the feature level that is scheduled without a time is due at once, whatever the
	// leader's clock shows.
	g := s.groups.System().Raft()
	now := core.Rise{Level: u.Next}
	err := g.Insist(ctx, g.Control, entry.Append(nil, now.Command(s.o.ClusterID())), raised)
	if err == nil {
		err = s.o.Dir.RaiseLevel(u.Next)
	} else if ctx.Err() != nil {
		err = errors.New("the upgrade is not final everywhere yet, but may still become so: check understudy upgrade status")
	}
	if err != nil {
		return api.Unavailable{Err: err}
	}
	return nil
}
