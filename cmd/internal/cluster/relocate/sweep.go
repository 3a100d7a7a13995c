package relocate

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file removes the remains of moves: old copies, cancelled attempts, the effects of late
// commands, and the parts of a move that a promoted standby has in some groups only.

const (
	sweepInterval = 2 * time.Second
	// listTimeout is how long a group without a quorum can delay the listing of a vhost's copies.
	listTimeout = time.Second
)

// placedCopy is one copy of a moved vhost, with the group that stores it.
type placedCopy struct {
	core.CopyInfo
	group uint64
}

// listCopies returns the copies of a vhost in some groups. If id is empty, it returns the copies of
// all moved vhosts. The error names a group that has not responded.
func (s *Service) listCopies(ctx context.Context, id string, ids []uint64) (copies []placedCopy, err error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	answers, failed := copiesQuery.AskEach(ctx, s.set, slices.Compact(slices.Sorted(slices.Values(ids))), id)
	for group, list := range answers {
		for _, x := range list {
			copies = append(copies, placedCopy{x, group})
		}
	}
	if len(failed) > 0 {
		err = unresponsive(slices.Min(slices.Collect(maps.Keys(failed))))
	}
	return copies, err
}

// sweep cleans up every vhost that has a copy which is not serving, or is not one that the registry
// assigns to the vhost. It also checks that each of the moved vhosts has its copy.
func (s *Service) sweep(ctx context.Context, moved []vhost) error {
	copies, err := s.listCopies(ctx, "", s.set.Data())
	suspects := map[string][]uint64{}
	byVhost := map[string][]placedCopy{}
	for _, x := range copies {
		byVhost[x.ID] = append(byVhost[x.ID], x)
		if v := decode(s.read(x.ID)); x.Phase != entry.CopyServing || !v.isHome(x) {
			suspects[x.ID] = append(suspects[x.ID], x.group)
		}
	}
	for _, v := range moved {
		if suspects[v.ID] == nil && (v.Missing != nil || v.groupsWithoutCopy(byVhost[v.ID]) != nil) {
			err = errors.Join(err, s.rescue(ctx, v.ID))
		}
	}
	for id, ids := range suspects { // after an error, the next sweep tries again
		_ = s.rescue(ctx, id)
		_ = s.tidy(ctx, id, append(ids, s.read(id).Groups()...))
	}
	return task.AgainIf(err != nil || len(suspects) > 0)
}

// tidy proposes the corrections of a vhost's copies in some groups, and returns nil if there are
// none. It reads the record of the vhost's move last, so that the record knows every attempt that
// has left a trace.
func (s *Service) tidy(ctx context.Context, id string, ids []uint64) error {
	copies, result := s.listCopies(ctx, id, ids)
	v, err := s.load(ctx, id)
	if err != nil {
		return err
	}
	for _, x := range copies {
		if phase, needed := v.correction(x, copies); needed {
			step := &entry.CopyStep{CopyKey: x.CopyKey, Move: x.Move, Phase: phase}
			if phase == entry.CopyDiscarded && !v.Deleted {
				step.Move = v.serving() // a standby waits until it has that copy
			}
			_ = s.set.Propose(x.group, entry.Append(nil, step)) // the caller tries again
			result = errLeftover
		}
	}
	return result
}

// isHome reports whether the registry directs the vhost's clients to the given copy of the vhost.
func (v *vhost) isHome(x placedCopy) bool {
	return x.Copy == v.serving() && slices.Contains(v.Groups(), x.group)
}

// isOrigin reports whether the vhost's last move began with the given copy.
func (v *vhost) isOrigin(x placedCopy) bool { return x.Copy == v.Origin && x.group == v.From }

// homesComplete reports whether each of the vhost's current groups has its proper copy.
func (v *vhost) homesComplete(copies []placedCopy) bool {
	homes := 0
	for _, x := range copies {
		if v.isHome(x) && complete(x.CopyInfo) {
			homes++
		}
	}
	return homes == len(v.Groups())
}

// correction returns the phase, such as serving or discarded, that a moved vhost's copy should be
// given. A copy is discarded only if the vhost is deleted, or each of the vhost's current groups is
// seen to have its proper copy.
func (v *vhost) correction(x placedCopy, all []placedCopy) (phase entry.CopyPhase, needed bool) {
	switch {
	case v.ID == "":
		return 0, false
	case v.Deleted:
		return entry.CopyDiscarded, true
	case v.advancing() && (x.Copy == v.Number || x.Move == v.Number):
		return 0, false
	case v.isHome(x), v.advancing() && v.isOrigin(x):
		return entry.CopyServing, x.Phase != entry.CopyServing
	}
	phase = entry.CopyDiscarded
	// Keep the data of a copy that served after a move whose record is lost, and of one that release
	// 0.4.0 replaced with an empty vhost of the same number.
	if (x.Copy > v.Number || x.Copy == v.serving()) && hasServed(x.CopyInfo) {
		phase = entry.CopyRetired
	}
	return phase, v.homesComplete(all) && x.Phase != phase
}
