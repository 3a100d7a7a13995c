package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/transport"
)

// View calls read with a group's state if this node has a replica, and reports whether it has. The
// group applies no entries meanwhile. A Query works without a replica.
func (s *Set) View(id uint64, read func(*core.View)) bool {
	r := s.Replica(id)
	return r != nil && r.view(true, read) == nil
}

// Parameter returns the JSON value of a global parameter, or "" if it is not set.
func (s *Set) Parameter(name string) (value string) {
	s.View(System, func(m *core.View) { value = m.Parameter("", name) })
	return value
}

// TryView reads a local replica's state like View, but returns false instead of waiting while the
// group is stuck applying an entry. It is for monitoring.
func (s *Set) TryView(id uint64, read func(*core.View)) bool {
	r := s.Replica(id)
	return r != nil && r.view(false, read) == nil
}

// view checks for the replica under the machine's lock, so read never sees a discarded one.
func (r *Replica) view(wait bool, read func(*core.View)) error {
	err := ErrNoReplica
	locked := func(m *core.View) {
		if r.Local() {
			read(m)
			err = nil
		}
	}
	if wait {
		r.State.View(locked)
	} else if !r.State.TryView(locked) {
		return errStuck
	}
	return err
}

// Content reads a stored message of a group.
func (s *Set) Content(id uint64, loc message.Loc, size uint32) ([]byte, error) {
	r := s.Replica(id)
	if r == nil {
		return nil, ErrNoReplica
	}
	return r.Content(loc, size)
}

// Raft returns a running Raft group, which may be remote. Errors: ErrNoReplica for an unknown
// group; the node is still starting.
func (s *Set) Raft(id uint64) (*replication.Group, error) {
	r := s.Replica(id)
	if r == nil {
		return nil, ErrNoReplica
	}
	if g := r.Raft(); g != nil {
		return g, nil
	}
	return nil, errStarting
}

// Status returns a group's Raft status. If it does not run here, only Group and Error are set.
func (s *Set) Status(id uint64) replication.Status {
	g, err := s.Raft(id)
	if err != nil {
		return replication.Status{Group: id, Error: err.Error()}
	}
	return g.Status()
}

// Statuses returns the Raft status of each of the cluster's groups.
func (s *Set) Statuses() []replication.Status {
	ids := s.All()
	list := make([]replication.Status, len(ids))
	for i, id := range ids {
		list[i] = s.Status(id)
	}
	return list
}

// Elsewhere reports whether a group is known to have its replicas on other nodes only.
func (s *Set) Elsewhere(id uint64) bool {
	status := s.Status(id)
	known := len(status.Voters) > 0 || status.LastIndex > 0
	return status.Remote && known && !slices.Contains(status.Voters, s.self)
}

// Enter registers this node in a remote group, and waits for that. It returns at once if the node
// has a replica, which registers by itself.
func (s *Set) Enter(ctx context.Context, id uint64) error {
	g, err := s.Raft(id)
	if err != nil || g.HasReplica() || s.Registered(id) {
		return nil
	}
	g.Use()
	ctx, cancel := context.WithTimeout(ctx, enterTimeout)
	defer cancel()
	if g.Await(ctx, func() bool { return s.Registered(id) }) != nil {
		return s.NotServing(id)
	}
	return nil
}

// enterTimeout limits the wait for a registration. It is long enough for an election.
const enterTimeout = 5 * time.Second

// Leads reports whether this node is the leader of a group.
func (s *Set) Leads(id uint64) bool { return s.Status(id).Leader == s.self }

// Now returns a group's cluster time, which one wrong wall clock cannot move. Without a replica it
// returns the system group's.
func (s *Set) Now(id uint64) time.Time {
	g, err := s.Raft(id)
	if err != nil || !g.HasReplica() {
		g = s.System().Raft()
	}
	return g.Now()
}

var errFenced = errors.New("the Raft group is fenced")

// Propose proposes commands that the caller repeats until they take effect. In a fenced group they
// never would, so they are refused there.
func (s *Set) Propose(id uint64, commands []byte) error {
	g, err := s.Raft(id)
	if err != nil {
		return err
	}
	if s.Link(id).Fence.Fenced {
		return errFenced
	}
	return g.Control(commands)
}

// ProposeLocal proposes a command about this cluster itself, which standbys and fenced groups
// accept too.
func (s *Set) ProposeLocal(id uint64, cmd entry.Command) error {
	g, err := s.Raft(id)
	if err != nil {
		return err
	}
	return g.ControlLocal(encodeLocal(id, cmd))
}

// CommitLocal repeatedly proposes a command about this cluster itself, which a standby accepts too,
// until done returns true or ctx ends.
func (s *Set) CommitLocal(ctx context.Context, id uint64, cmd entry.Command, done func() bool) error {
	return s.insist(ctx, id, (*replication.Group).ControlLocal, encodeLocal(id, cmd), done)
}

// Commit proposes idempotent commands again and again, until done returns true or ctx ends. done
// may ask a Query.
func (s *Set) Commit(ctx context.Context, id uint64, commands []byte, done func() bool) error {
	return s.insist(ctx, id, (*replication.Group).Control, commands, done)
}

// insistAgain is the time after which commands that have shown no effect are proposed again.
const insistAgain = time.Second

func (s *Set) insist(ctx context.Context, id uint64, send func(*replication.Group, []byte) error, commands []byte, done func() bool) error {
	g, err := s.Raft(id)
	if err != nil {
		return err
	}
	for {
		if err := send(g, commands); err != nil {
			return err
		}
		once, cancel := context.WithTimeout(ctx, insistAgain)
		err := s.Await(once, id, done)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// The first and the longest interval at which Await polls a group without a local replica.
const (
	firstPoll = 2 * time.Millisecond
	slowPoll  = 200 * time.Millisecond
)

// Await waits until holds returns true or ctx ends. It calls holds after each change of the group.
// A remote group does not report every change, so holds is also called at growing intervals.
func (s *Set) Await(ctx context.Context, id uint64, holds func() bool) error {
	g, err := s.Raft(id)
	if err != nil {
		return err
	}
	for pauses := task.Doubling(firstPoll, slowPoll); ; {
		changed := g.Changed() // before holds, so that no change is missed
		if holds() {
			return nil
		}
		var poll <-chan time.Time
		if !s.Replica(id).current() {
			poll = time.After(pauses.NextBackOff())
		}
		select {
		case <-changed:
		case <-poll:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// NotServing returns the reason why a group has no leader here, or has not registered this node.
func (s *Set) NotServing(id uint64) error {
	for _, f := range s.node.Faults() {
		if strings.Contains(f.Detail, transport.OlderRelease) {
			return errors.New(f.Cause())
		}
	}
	status := s.Status(id)
	absent := slices.DeleteFunc(slices.Clone(status.Voters), s.node.Reachable)
	reachable := len(status.Voters) - len(absent)
	switch voters := len(status.Voters); {
	case s.Replica(id) == nil:
		return fmt.Errorf("group %d: %w", id, ErrNoReplica)
	case voters == 0:
		return fmt.Errorf("this node is waiting for the other nodes to add it to group %d", id)
	case status.Leader != 0:
		return fmt.Errorf("this node is catching up with group %d", id)
	case status.Founding && len(absent) > 0:
		return fmt.Errorf("no quorum: %d of %d nodes reachable; a new cluster needs all to answer, and node %d has not",
			reachable, voters, absent[0])
	case reachable <= voters/2:
		return fmt.Errorf("no quorum: %d of %d nodes reachable, %d needed; start the other nodes or repair the network",
			reachable, voters, voters/2+1)
	}
	return fmt.Errorf("electing a leader for group %d", id)
}
