package relocate

import (
	"context"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// A standby or a restore replays each group at its own pace. This file decides when it may replay
// the discarding of a moved vhost's old copy.

// Discards are the commands of one log entry that discard copies which a move has replaced.
type Discards struct {
	steps []*entry.CopyStep
	stamp int64 // the entry's timestamp, in Unix ms
}

// DiscardsIn searches an entry of another cluster's log. Such a command names the replacing copy in
// its field Move. A copy that has no later one to replace it is left from an abandoned attempt.
func DiscardsIn(data []byte) (d Discards) {
	if len(data) == 0 || entry.IsReplay(data) {
		return d
	}
	r, err := entry.Read(data)
	if err != nil {
		return d // an unreadable entry is not applied
	}
	d.stamp = r.Stamp
	for batch, ok := r.Next(); ok; batch, ok = r.Next() {
		for rest := batch.Commands; batch.Incarnation == 0 && len(rest) > 0 && err == nil; {
			var cmd entry.Command
			cmd, rest, err = entry.Next(rest)
			if step, is := cmd.(*entry.CopyStep); is && step.Phase == entry.CopyDiscarded && step.Move > step.Copy {
				d.steps = append(d.steps, step)
			}
		}
	}
	return d
}

// Check returns nil if this cluster may replay the entry, and otherwise the reason to wait.
func (d Discards) Check(ctx context.Context, set *groups.Set) error {
	s := &Service{set: set}
	for _, step := range d.steps {
		_, registryStamp := set.System().State.Link()
		v := decode(s.read(step.ID))
		switch {
		case set.Link(groups.System).Role != core.RoleStandby: // after a promotion, the sweep may choose the old copy
			return errKeeps(step.ID)
		case v.ID == "" && registryStamp <= d.stamp:
			return errKeeps(step.ID)
		case v.ID == "" || v.Deleted: // the vhost is deleted, and its tombstone may have expired
		case !s.hasReplacement(ctx, &v, step.Move):
			return errKeeps(v.Name)
		}
	}
	return nil
}

func errKeeps(vhost string) error {
	return fmt.Errorf("keeping the old copy of the moved vhost '%s' until the other Raft groups have replicated the new one", vhost)
}

// hasReplacement reports whether this cluster has the copy with the given number, or a later one
// that can serve in its place.
func (s *Service) hasReplacement(ctx context.Context, v *vhost, number uint64) bool {
	for _, ids := range [][]uint64{v.Groups(), s.set.Data()} {
		copies, _ := s.listCopies(ctx, v.ID, ids) // a group that does not respond proves nothing
		if v.isReplaced(number, copies) {
			return true
		}
	}
	return false
}

// isReplaced is hasReplacement for a list of copies. The registry may be several moves ahead, and
// its copy may arrive only after the waiting entry, so a copy of an earlier move counts too.
func (v *vhost) isReplaced(number uint64, copies []placedCopy) bool {
	if v.serving() < number {
		return false
	}
	return v.homesComplete(copies) || slices.ContainsFunc(copies, func(x placedCopy) bool {
		return x.Copy >= number && x.Copy < v.serving() && (hasServed(x.CopyInfo) || (v.isOrigin(x) && complete(x.CopyInfo)))
	})
}

// hasServed reports whether a copy serves or has served. Unlike the complete copy of an attempt
// that may yet be abandoned, it is discarded only for a replacement.
func hasServed(x core.CopyInfo) bool { return x.Phase <= entry.CopyRetired }
