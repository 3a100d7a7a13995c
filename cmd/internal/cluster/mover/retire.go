package mover

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/task"
)

// stillNeeded is the reason why a node must keep its replica for now.
type stillNeeded struct{ error }

// retire discards a learner's replica, unless something depends on it: the error is then a
// stillNeeded. No other code calls RetireReplica.
func (s *Service) retire(ctx context.Context, group, node uint64) error {
	if err := s.catchUp(ctx, group); err != nil { // the check needs the group's current members
		return err
	}
	if err := s.mayRetire(ctx, group, node); err != nil {
		return stillNeeded{err}
	}
	return s.set.Node().RetireReplica(ctx, group, node)
}

// mayRetire returns the reason why a node must keep its replica, or nil. The replica of a node that
// stays down is not kept for a standby, which can start again from a snapshot. It is kept for
// streams, because it may have the only copy of their messages.
func (s *Service) mayRetire(ctx context.Context, group, node uint64) error {
	status := s.set.Status(group)
	if (len(status.Voters) > 0 && !isMember(status, node)) || !slices.Contains(s.set.Members(), node) {
		return nil
	}
	if err := s.streams.MayRetire(ctx, group, node); err != nil {
		return err
	}
	if s.contacts.Down(node) >= s.o.ReplaceAfter {
		return nil
	}
	return s.standbys.MayRetire(ctx, group, node)
}

// undo removes the learner of a cancelled move. The learner may be older than the move, and have
// data that the voters lack. If the destination node has become a voter, the old node keeps its
// replica: the destination is lost, or the planner removes the learner later.
func (s *Service) undo(ctx context.Context, m intent) error {
	if m.Group == groups.System || m.Kind == placement.Leader || m.To == 0 {
		return nil
	}
	if !task.Sleep(ctx, retryPause) { // the target asks for its replica until it sees the cancellation
		return ctx.Err()
	}
	if slices.Contains(s.set.Status(m.Group).Voters, m.To) {
		return nil
	}
	err := s.retire(ctx, m.Group, m.To)
	if errors.As(err, new(stillNeeded)) && !slices.Contains(s.set.Status(m.Group).Voters, m.To) {
		return s.removeLater(ctx, m)
	}
	return err
}

// removeLater replaces a cancelled move with the removal of its learner. Unlike a cancellation, a
// removal shows what it waits for, and gives way to repairs.
func (s *Service) removeLater(ctx context.Context, cancelled intent) error {
	return s.change(ctx, func(v *view) error {
		if at := slices.Index(v.Moves, cancelled); at >= 0 {
			v.Moves = slices.Delete(v.Moves, at, at+1)
			reason := fmt.Sprintf("the move to node %d was cancelled", cancelled.To)
			v.start(placement.Move{Group: cancelled.Group, Kind: placement.Remove, From: cancelled.To, Reason: reason})
		}
		return nil
	})
}
