package mover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
)

const (
	retryPause  = time.Second
	askedReason = "an operator asked for it"
)

// StartMove records a replica move that an operator has requested. If from is 0 it only adds a
// replica, and if to is 0 it only removes one. It does nothing if the move is in progress or the
// group already has the resulting members.
func (s *Service) StartMove(ctx context.Context, group, from, to uint64) error {
	m := placement.Move{Group: group, Kind: placement.Swap, From: from, To: to, Reason: askedReason}
	switch {
	case from == to:
		return errors.New("a move needs two different nodes, or one node that gains or loses a replica")
	case from == 0:
		m.Kind = placement.Add
	case to == 0:
		m.Kind = placement.Remove
	}
	return s.change(ctx, func(v *view) error {
		running := v.moveOf(group)
		status := s.set.Status(group)
		switch known := from == 0 || slices.Contains(s.set.Members(), from) || isMember(status, from); {
		case !known:
			return notMember(from)
		case running != nil && running.From == from && running.To == to && running.Kind == m.Kind && !running.Cancelled:
			return nil
		case running == nil && status.Leader != 0 && shows(status, intent{Group: group, From: from, To: to}):
			return nil
		case len(v.Moves) >= movesMax:
			return fmt.Errorf("%d moves are in progress, which is the limit: wait until one has ended", movesMax)
		}
		c := s.cluster(v)
		for i, n := range c.Nodes { // an operator may choose a learner that has not been promoted yet
			if n.ID == to && !v.Nodes[to].Proxy {
				c.Nodes[i].Weight = max(n.Weight, 1)
			}
		}
		if err := placement.CheckMove(c, m); err != nil {
			return err
		}
		if record, ok := v.Nodes[to]; ok {
			record.Active = true
			v.Nodes[to] = record
		}
		v.start(m)
		return nil
	})
}

// CancelMove cancels the move in a group, if there is one and it has not changed the voters yet.
func (s *Service) CancelMove(ctx context.Context, group uint64) error {
	return s.change(ctx, func(v *view) error {
		m := v.moveOf(group)
		if m == nil || m.Cancelled {
			return nil
		}
		if step := s.stepOf(*m); step == stepRetiring || step == stepTransferring {
			return fmt.Errorf("the move in group %d is in its last step, and cannot be cancelled: move the replica back afterwards", group)
		}
		m.Cancelled = true
		return nil
	})
}

// drives reports whether this node carries out a move. Only a node itself can ask for a replica,
// and knows whether it has caught up.
func (s *Service) drives(m intent) bool {
	if m.To == 0 || m.Cancelled {
		return s.set.Leads(groups.System)
	}
	return m.To == s.set.Self()
}

// driveMoves runs a goroutine for each move that this node drives.
func (s *Service) driveMoves(ctx context.Context, v *view) error {
	s.mu.Lock()
	s.noteEnded()
	s.mu.Unlock()
	own := slices.DeleteFunc(slices.Clone(v.Moves), func(m intent) bool { return !s.drives(m) })
	s.drivers.Set(ctx, s.log, own, s.drive)
	return nil
}

// drive repeats a move's remaining steps until they succeed or ctx ends.
func (s *Service) drive(ctx context.Context, m intent) {
	defer s.setWaiting(m.Group, nil)
	for first := true; ; first = false {
		once, cancel := context.WithTimeout(ctx, stepTimeout)
		// A restarting node replays old states, which list moves that ended long ago.
		v, err := s.current(once)
		if err == nil && !slices.Contains(v.Moves, m) {
			cancel()
			return
		}
		if err == nil {
			if first {
				s.log.Info("moving", "group", m.Group, "kind", m.Kind, "from", m.From,
					"to", m.To, "reason", m.Reason, "cancelled", m.Cancelled)
			}
			err = s.carryOut(once, m)
		}
		if err == nil {
			err = s.change(once, func(v *view) error {
				v.Moves = slices.DeleteFunc(v.Moves, func(other intent) bool { return other == m })
				return nil
			})
		}
		cancel()
		if err == nil {
			return
		}
		s.setWaiting(m.Group, err)
		if !task.Sleep(ctx, retryPause) {
			return
		}
	}
}

func (s *Service) setWaiting(group uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waiting, group)
	if err != nil {
		s.waiting[group], _, _ = strings.Cut(err.Error(), "\n") // the rest says that an attempt has timed out
	}
}

// carryOut takes all steps of a move of a replica or leader. Each does nothing if it was taken
// before.
func (s *Service) carryOut(ctx context.Context, m intent) error {
	node := s.set.Node()
	data := m.Group != groups.System
	switch {
	case m.Cancelled:
		return s.undo(ctx, m)
	case m.Kind == placement.Leader:
		if err := s.catchUp(ctx, m.Group); err != nil { // the group takes no commands during a transfer
			return err
		}
		if err := node.TransferLeader(ctx, m.Group, m.To); err != nil { // the planner decides again
			s.log.Info("the leader was not moved", "group", m.Group, "to", m.To, "error", err)
		}
		return nil
	case data && m.To != 0:
		if err := node.AddReplica(ctx, m.Group); err != nil {
			return err
		}
	}
	var err error
	switch status := s.set.Status(m.Group); {
	case m.To == 0:
		err = node.Change(ctx, m.Group, replication.Demote, m.From, "")
	case !isMember(status, m.From): // also a node that was removed meanwhile
		err = node.Change(ctx, m.Group, replication.Promote, m.To, "")
	default:
		err = node.SwapVoters(ctx, m.Group, m.To, m.From)
	}
	if err != nil || !data || m.From == 0 {
		return err
	}
	return s.retire(ctx, m.Group, m.From)
}
