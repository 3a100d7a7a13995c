package relocate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

// A promoted standby or a restored backup may end at a different moment in each group. The waits in
// this file ensure that it always has a usable copy of the vhost.

var errStandby = errors.New("waiting for the synchronous standby")

// await polls a condition on the standby for a limited time.
func await(ctx context.Context, holds func() bool) error {
	for began := time.Now(); !holds(); {
		if !task.Sleep(ctx, pollPause) || time.Since(began) > requestTimeout {
			return errStandby
		}
	}
	return nil
}

// awaitStandby waits until the standby has replicated the current state of the system group and the
// groups in ids. It waits only if the vhost's copy k, whose group is the parameter gated, uses
// synchronous replication. It fails if one of the groups has no quorum.
func (m *move) awaitStandby(ctx context.Context, gated uint64, k entry.CopyKey, ids []uint64) error {
	x, err := m.find(ctx, gated, k)
	if err != nil {
		return err
	}
	return m.inEach(append([]uint64{groups.System}, ids...), func(group uint64) error {
		index, err := m.committed(ctx, group)
		if err != nil {
			return err
		}
		return await(ctx, func() bool {
			l := m.set.Link(gated)
			waits := l.Guard.Holds() || (x.Sync && l.Confirms == entry.GateUp)
			return !waits || m.o.StandbyPosition(l.ConfirmsFor, group) >= index
		})
	})
}

// awaitGates waits until the new groups hold back the vhost's confirms for the standby, if its
// present group does.
func (m *move) awaitGates(ctx context.Context) error {
	x, err := m.find(ctx, m.From, m.origin())
	if err != nil || !x.Sync {
		return err
	}
	open := func(group uint64) bool { return m.set.Link(group).Confirms != entry.GateUp }
	return await(ctx, func() bool { return open(m.From) || !slices.ContainsFunc(m.To, open) })
}

// awaitReaders waits until every standby and backup has the move's groups as they are now.
func (m *move) awaitReaders(ctx context.Context) error {
	for _, group := range append([]uint64{groups.System, m.From}, m.To...) {
		index, err := m.committed(ctx, group)
		if err != nil {
			return err
		}
		if err := m.awaitReadersOf(ctx, group, index); err != nil {
			return err
		}
	}
	return nil
}

func (m *move) awaitReadersOf(ctx context.Context, group, index uint64) error {
	for began := time.Now(); ; {
		behind, err := m.o.Readers(ctx, group)
		maps.DeleteFunc(behind, func(_ string, position uint64) bool { return position >= index })
		if err != nil || len(behind) == 0 {
			return err
		}
		if time.Since(began) > requestTimeout {
			reader := slices.Min(slices.Collect(maps.Keys(behind)))
			err = m.save(ctx, &m.vhost, func(r *record) { r.Waiting = "the old copy stays until " + reader + " has caught up" })
		}
		task.Sleep(ctx, retryPause)
		if err := errors.Join(err, ctx.Err(), m.proceed(ctx)); err != nil {
			return err
		}
	}
}

// AwaitStandbys waits for a limited time until every standby has some groups as they are now.
func (s *Service) AwaitStandbys(ctx context.Context, ids ...uint64) error {
	for _, group := range ids {
		index, err := s.committed(ctx, group)
		if err != nil {
			return err
		}
		var behind map[string]uint64
		late := await(ctx, func() bool {
			behind, err = s.o.Readers(ctx, group)
			maps.DeleteFunc(behind, func(reader string, position uint64) bool { return position >= index || wire.IsBackup(reader) })
			return err != nil || len(behind) == 0
		})
		if late != nil {
			return fmt.Errorf("the standby %s has not caught up: wait for it, or run understudy standby forget if it is gone",
				slices.Min(slices.Collect(maps.Keys(behind))))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
