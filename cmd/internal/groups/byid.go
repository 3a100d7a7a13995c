package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/replication"
)

// View calls read with a group's state, and reports whether this node has a replica. The group
// applies no entries meanwhile.
func (s *Set) View(id uint64, read func(*core.Machine)) bool {
	r, ok := s.Local(id)
	if ok {
		r.State.View(read)
	}
	return ok
}

// TryView is View for monitoring: it also returns false while the group is stuck in an entry.
func (s *Set) TryView(id uint64, read func(*core.Machine)) bool {
	r, ok := s.Local(id)
	return ok && r.State.TryView(read)
}

// Content reads a stored message of a group.
func (s *Set) Content(id uint64, loc message.Loc, size uint32) ([]byte, error) {
	r := s.Replica(id)
	if r == nil {
		return nil, ErrNoReplica
	}
	return r.Content(loc, size)
}

// Link returns a group's replication state as applied here, or the zero value without a replica.
// It does not wait for a group that is stuck.
func (s *Set) Link(id uint64) (l core.Link) {
	if r, ok := s.Local(id); ok {
		l, _ = r.State.Link()
	}
	return l
}

// Level returns a group's feature level, or 0 without a replica.
func (s *Set) Level(id uint64) (level uint64) {
	s.View(id, func(m *core.Machine) { level = m.Level() })
	return level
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

// Statuses returns the Status of every group of All.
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

// enterTimeout covers an election.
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
	return g.ControlLocal(entry.Append(nil, cmd))
}

// CommitLocal repeats ProposeLocal until done returns true or ctx ends.
func (s *Set) CommitLocal(ctx context.Context, id uint64, cmd entry.Command, done func() bool) error {
	g, err := s.Raft(id)
	if err != nil {
		return err
	}
	return g.Insist(ctx, g.ControlLocal, entry.Append(nil, cmd), done)
}

// Await waits until holds returns true or ctx ends. It calls holds after each change of the group.
func (s *Set) Await(ctx context.Context, id uint64, holds func() bool) error {
	g, err := s.Raft(id)
	if err != nil {
		return err
	}
	return g.Await(ctx, holds)
}

// NotServing returns the reason why a group has no leader here, or has not registered this node.
func (s *Set) NotServing(id uint64) error {
	status := s.Status(id)
	reachable := 0
	for _, voter := range status.Voters {
		if voter == s.self || s.node.Reachable(voter) {
			reachable++
		}
	}
	switch voters := len(status.Voters); {
	case s.Replica(id) == nil:
		return fmt.Errorf("group %d: %w", id, ErrNoReplica)
	case voters == 0:
		return fmt.Errorf("this node is waiting for the other nodes to add it to Raft group %d", id)
	case status.Leader != 0:
		return fmt.Errorf("this node is catching up with Raft group %d", id)
	case reachable <= voters/2:
		return fmt.Errorf("no quorum: %d of %d nodes reachable, %d needed; start the other nodes or repair the network", reachable, voters, voters/2+1)
	}
	return fmt.Errorf("electing a leader for Raft group %d", id)
}
