package relocate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// After a promotion, a restore or a recovery, the registry may name a copy that this cluster does
// not have. This file finds another copy, or records that there is none.

const (
	failureIncomplete = "the vhost's new copy was incomplete in the standby or backup that this cluster comes from"
	failureMissing    = "the vhost's data is missing"
)

// MissingGroups returns the groups of a moved vhost that do not have its data, if no other group
// has it either.
func MissingGroups(registered core.RegisteredVhost) []uint64 {
	if registered.Relocation.Record == "" {
		return nil
	}
	return decode(registered).Missing
}

// CheckData returns an error if a group must not serve a vhost's clients, because data is missing.
func (s *Service) CheckData(ctx context.Context, registered core.RegisteredVhost, group uint64) error {
	if registered.Relocation.Record == "" {
		return nil
	}
	v := decode(registered)
	if slices.Contains(v.Missing, group) {
		return fmt.Errorf("the data of vhost '%s' is missing from Raft group %d: run understudy problems", v.Name, group)
	}
	if v.Fragments == "" || v.Missing != nil || strings.HasPrefix(v.Lineage, s.o.ClusterID()) {
		return nil
	}
	return s.checkFragments(ctx, &v)
}

// checkFragments refuses the clients of a vhost that another cluster has split, if a fragment is
// incomplete here. The vhost will return to its old copy, which would lose their messages.
func (s *Service) checkFragments(ctx context.Context, v *vhost) error {
	if _, known := s.whole.Load(v.target()); known {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	answers, _ := copiesQuery.AskEach(ctx, s.set, slices.Compact(slices.Sorted(slices.Values(v.groupsOfMove()))), v.ID)
	if err := v.mayReturnToOrigin(answers); err != nil {
		return err
	}
	s.whole.Store(v.target(), true)
	return nil
}

// mayReturnToOrigin returns nil if a split vhost will stay in its fragments: all are complete, or
// the old copy is gone. answers has the vhost's copies in each group that has responded.
func (v *vhost) mayReturnToOrigin(answers map[uint64][]core.CopyInfo) error {
	has := func(group uint64, wanted func(placedCopy) bool) bool {
		return slices.ContainsFunc(answers[group], func(x core.CopyInfo) bool { return wanted(placedCopy{x, group}) })
	}
	_, originResponds := answers[v.From]
	originIsGone := originResponds && !has(v.From, v.isOrigin)
	for _, group := range v.Groups() {
		_, responds := answers[group]
		switch {
		case responds && !has(group, v.canServe):
			return fmt.Errorf("vhost '%s' is returning to its old Raft group, because a fragment is incomplete: connect again", v.Name)
		case !responds && !originIsGone:
			return fmt.Errorf("vhost '%s' waits until Raft group %d confirms that it has its fragment: run understudy problems", v.Name, group)
		}
	}
	return nil
}

// canServe reports whether a copy is the vhost's proper one in its group. Release 0.4.0 replaced a
// missing fragment with an empty one, which has no number, and which clients may have used since.
func (v *vhost) canServe(x placedCopy) bool {
	recreated := v.Fragments != "" && x.Phase == entry.CopyServing && x.Copy == 0 && !v.isOrigin(x)
	return (v.isHome(x) && complete(x.CopyInfo)) || recreated
}

// groupsWithoutCopy returns the vhost's groups that cannot serve it. It returns none while a move
// is in progress and has its origin, because the move then repairs the new copy itself.
func (v *vhost) groupsWithoutCopy(copies []placedCopy) []uint64 {
	if v.advancing() && slices.ContainsFunc(copies, func(x placedCopy) bool { return v.isOrigin(x) && complete(x.CopyInfo) }) {
		return nil
	}
	var missing []uint64
	for _, group := range v.Groups() {
		if !slices.ContainsFunc(copies, func(x placedCopy) bool { return x.group == group && v.canServe(x) }) {
			missing = append(missing, group)
		}
	}
	return missing
}

// survivor returns the copy that should serve in place of a missing one. A copy that clients can
// already reach comes first, then the origin of the last move, and then the newest.
func (v *vhost) survivor(copies []placedCopy) (best placedCopy, found bool) {
	rank := func(x placedCopy) int {
		switch {
		case v.Fragments == "" && x.group == v.Group && x.Phase == entry.CopyServing:
			return 2
		case v.isOrigin(x):
			return 1
		}
		return 0
	}
	for _, x := range copies {
		usable := hasServed(x.CopyInfo) || (complete(x.CopyInfo) && (x.Copy == v.Number || v.isOrigin(x)))
		if usable && !v.isFragment(x, copies) && (!found || cmp.Or(rank(x)-rank(best), cmp.Compare(x.Copy, best.Copy)) > 0) {
			best, found = x, true
		}
	}
	return best, found
}

// isFragment reports whether a copy has only a part of the vhost.
func (v *vhost) isFragment(x placedCopy, copies []placedCopy) bool {
	sibling := func(other placedCopy) bool { return other.Copy == x.Copy && other.group != x.group }
	newFragment := len(v.To) > 1 && x.Copy == v.Number
	currentFragment := v.Fragments != "" && v.canServe(x)
	hasSibling := x.Copy != 0 && slices.ContainsFunc(copies, sibling)
	return newFragment || currentFragment || hasSibling
}

// rescue gives a vhost whose copy is missing the best other one, or records that it has none.
func (s *Service) rescue(ctx context.Context, id string) error {
	v := decode(s.read(id))
	if v.ID == "" || v.Deleted {
		return nil
	}
	for _, group := range v.Groups() {
		if s.set.Status(group).Leader == 0 {
			return unresponsive(group)
		}
	}
	copies, err := s.listCopies(ctx, id, v.groupsOfMove())
	if err != nil || (v.Missing == nil && v.groupsWithoutCopy(copies) == nil) {
		return err
	}

	// That listing may be outdated. The record is read first now, and saving fails if it changes.
	v, err = s.load(ctx, id)
	if err != nil || v.ID == "" || v.Deleted {
		return err
	}
	var missing []uint64
	for _, ids := range [][]uint64{v.groupsOfMove(), s.set.Data()} {
		copies, err = s.currentCopies(ctx, id, ids)
		if err != nil {
			return err
		}
		missing = v.groupsWithoutCopy(copies)
		if missing == nil {
			break
		}
		if x, found := v.survivor(copies); found {
			return s.adopt(ctx, &v, x)
		}
	}
	neverServed := v.Step == "" && !slices.ContainsFunc(copies, func(x placedCopy) bool { return hasServed(x.CopyInfo) })
	if neverServed || slices.Equal(missing, v.Missing) { // package vhosts creates a vhost that is new
		return nil
	}
	return s.recordMissing(ctx, &v, missing)
}

// groupsOfMove returns the vhost's groups, and the one that its last move began in.
func (v *vhost) groupsOfMove() []uint64 { return append(v.Groups(), cmp.Or(v.From, v.Group)) }

// currentCopies is listCopies with every change that was committed before the call.
func (s *Service) currentCopies(ctx context.Context, id string, ids []uint64) ([]placedCopy, error) {
	if err := s.inEach(ids, func(group uint64) error { return s.catchUp(ctx, group) }); err != nil {
		return nil, err
	}
	return s.listCopies(ctx, id, ids)
}

// adopt makes the registry direct a vhost's clients to another copy. The sweep then starts it.
func (s *Service) adopt(ctx context.Context, v *vhost, x placedCopy) error {
	s.log.Warn("a moved vhost's copy is incomplete or missing, so another copy serves", "vhost", v.Name, "group", x.group)
	return s.save(ctx, v, func(r *record) {
		r.Step = api.VhostMoveFailed
		r.Failure = failureIncomplete
		r.From = x.group
		r.Origin = x.Copy
		r.Number = max(r.Number, x.Copy)
		r.Missing = nil
	})
}

// recordMissing records the groups that lack a vhost's data, and ends the vhost's move.
func (s *Service) recordMissing(ctx context.Context, v *vhost, missing []uint64) error {
	if missing != nil {
		s.log.Error("the data of a moved vhost is missing", "vhost", v.Name, "groups", missing)
	}
	return s.save(ctx, v, func(r *record) {
		r.Missing = missing
		if r.committed() {
			r.Step = api.VhostMoveDone
			return
		}
		r.Step = api.VhostMoveFailed
		r.Failure = failureMissing
		r.From = v.Group
	})
}
