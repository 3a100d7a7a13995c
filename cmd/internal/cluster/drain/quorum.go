package drain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

// A stop can end the quorum of a Raft group: the node has the only replica, or other voters are down or
// stopping too. The other nodes then drain that group's clients first. Otherwise those clients would
// keep publishing into a group that can store nothing.

const (
	// quorumInterval is the time between two checks whether a drained group has its quorum again.
	quorumInterval = 100 * time.Millisecond
	quorumReason   = "no quorum: a node that this vhost needs is being stopped"
)

// stoppingMethod reports whether a node has begun its stop.
var stoppingMethod = peer.Method[peer.None, bool]{Name: "stopping"}

// awaitOtherNodes tells the other nodes of this node's stop, and waits until they have drained the
// clients that depend on it. It does not wait for a node that fails to answer.
func (s *Service) awaitOtherNodes(ctx context.Context, jobsUntil time.Time) {
	if s.o.Groups.IsStandby() { // its clients have no sessions
		return
	}
	self := s.o.Groups.Self()
	op := Operation{ID: fmt.Sprintf("stop/%d/%d", self, jobsUntil.UnixNano())}
	waiting, _ := s.registeredNodes()
	waiting = slices.DeleteFunc(waiting, func(node uint64) bool { return node == self })
	for len(waiting) > 0 {
		answers, _ := stepMethod.CallAll(ctx, s.o.Groups.Peers(), waiting, request{op, stepQuorum, time.Until(jobsUntil).Milliseconds()})
		waiting = slices.DeleteFunc(waiting, func(node uint64) bool {
			finished, answered := answers[node]
			return finished || !answered
		})
		if len(waiting) > 0 && !task.Sleep(ctx, pollInterval) {
			return
		}
	}
}

// voters counts the voters of a Raft group. Those that are neither staying nor stopping do not answer.
type voters struct{ all, staying, stopping int }

func (v voters) keepQuorum() bool { return v.staying > v.all/2 }

// loseQuorum reports whether the group has a quorum only until the stopping voters are gone. A group that
// has none already cannot be drained, and the attempt would only delay the stop.
func (v voters) loseQuorum() bool { return !v.keepQuorum() && v.staying+v.stopping > v.all/2 }

// countVoters asks the voters of the given groups whether they are stopping.
func (s *Service) countVoters(ctx context.Context, ids []uint64) map[uint64]voters {
	members := map[uint64][]uint64{}
	var nodes []uint64
	for _, id := range ids {
		members[id] = s.o.Groups.Status(id).Voters
		nodes = append(nodes, members[id]...)
	}
	slices.Sort(nodes)
	stopping, failed := stoppingMethod.CallAll(ctx, s.o.Groups.Peers(), slices.Compact(nodes), peer.None{})
	counts := map[uint64]voters{}
	for _, id := range ids {
		count := voters{all: len(members[id])}
		for _, node := range members[id] {
			if stopping[node] {
				count.stopping++
			} else if err := failed[node]; err == nil || errors.Is(err, peer.ErrUnknownMethod) {
				count.staying++
			}
		}
		counts[id] = count
	}
	return counts
}

// drainForQuorum drains this node's clients of the groups that another node's stop leaves without a quorum.
// This node counts the voters itself. A limping node reaches none, and would have every client closed.
func (s *Service) drainForQuorum(x *share, jobsUntil time.Time) {
	all := s.o.Groups.All()
	counts := s.countVoters(x.ctx, all)
	ending := slices.DeleteFunc(slices.Clone(all), func(id uint64) bool { return !counts[id].loseQuorum() })
	if len(ending) == 0 {
		return
	}
	s.o.Logger.Info("closing the clients of Raft groups that lose their quorum by a node's stop", "groups", ending)
	affected := func() []*endpoint.Conn {
		return slices.DeleteFunc(s.allConnections(), func(c *endpoint.Conn) bool { return !dependsOn(ending, s.groupsOf(c)...) })
	}
	s.awaitJobs(x.ctx, affected, entry.PauseLasting, jobsUntil)
	s.refuseGroups(x, ending)
	go s.readmit(x, ending)
	how := endpoint.Disconnection{Why: session.Error{Text: quorumReason}, JobsUntil: jobsUntil, ConfirmWait: confirmWait}
	s.disconnect(x.ctx, affected(), how)
}

// groupsOf returns the group of a connection's session, or else those in which it may be attaching.
func (s *Service) groupsOf(c *endpoint.Conn) []uint64 {
	if attached, ok := c.Session().(*session.Session); ok {
		return []uint64{attached.Group()}
	}
	if home, ok := s.o.VhostHome(c.Vhost()); ok {
		return home.Groups()
	}
	return nil
}

// dependsOn reports whether a client of the used groups needs one of the ending groups. Every client needs
// the system group.
func dependsOn(ending []uint64, used ...uint64) bool {
	return slices.ContainsFunc(ending, func(id uint64) bool { return id == groups.System || slices.Contains(used, id) })
}

// readmit ends the refusal of each group once the group has a quorum again, or this node has noticed that
// the quorum is gone. In between, the node would accept a client and lose its publishes.
func (s *Service) readmit(x *share, refused []uint64) {
	defer panics.Recover(s.o.Logger, panics.Task, nil)
	for len(refused) > 0 && task.Sleep(x.ctx, quorumInterval) {
		counts := s.countVoters(x.ctx, refused)
		refused = slices.DeleteFunc(slices.Clone(refused), func(id uint64) bool {
			return counts[id].keepQuorum() || (counts[id].stopping == 0 && !s.o.Groups.Registered(id))
		})
		s.refuseGroups(x, refused)
	}
}

func (s *Service) refuseGroups(x *share, ids []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x.refusedGroups = ids
}

// GroupRefusal returns the error for a new client of a Raft group that is losing its quorum by a stop, or nil.
func (s *Service) GroupRefusal(group uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.shares {
		if dependsOn(x.refusedGroups, group) {
			return errors.New(quorumReason)
		}
	}
	return nil
}
