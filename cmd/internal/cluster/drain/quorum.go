package drain

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

// A stop can end the quorum of a Raft group: the node has the only replica, or other voters are down or
// stopping too. The other nodes then drain that group's publishers without confirms first. Otherwise those
// clients would keep publishing into a group that can store nothing.

const (
	// quorumInterval is the time between two checks whether a drained group has its quorum again.
	quorumInterval = 100 * time.Millisecond
	quorumReason   = "no quorum: a node that this vhost needs is being stopped"
	// promptTime is how long a stop waits for a node on which no quorum depends.
	promptTime = 200 * time.Millisecond
	// countTimeout is how long a needed voter may take to answer. promptTime and two of these are as long as clients
	// outlast a missing leader.
	countTimeout = 1400 * time.Millisecond
	// closeTime is kept for the close. It exceeds the three seconds that a client has for its answer.
	closeTime = 3500 * time.Millisecond
	// newClientTime is the age up to which a connection may still be about to send its first publish.
	newClientTime = time.Second
)

// otherStop is this node's part in another node's stop. Service.mu guards incarnation, progress and refused.
type otherStop struct {
	node        uint64    // the stopping node
	incarnation uint64    // of that node in the system group
	until       time.Time // the stopping node waits no longer
	end         context.CancelFunc
	allowClose  context.CancelFunc
	progress    stopProgress
	refused     []uint64 // the groups that admit no client
}

func (s *Service) takeNotice(from uint64, q stopNotice) (stopProgress, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return stopProgress{JobsDone: true, Closed: true}, nil
	}
	x := s.otherStops[q.ID]
	if x == nil {
		x = s.beginOtherStop(from, q)
	}
	if q.Close {
		x.allowClose()
	}
	return x.progress, nil
}

// incarnationOf returns the number of a node's last registration in the system group, or 0.
func (s *Service) incarnationOf(node uint64) (incarnation uint64) {
	s.o.Groups.View(groups.System, func(m *core.View) {
		for _, n := range m.Nodes() {
			if n.Node == node {
				incarnation = n.Incarnation
			}
		}
	})
	return incarnation
}

// hasAnnouncedStop reports whether a node has lately sent the notice of its stop, and has not registered again since.
// A node that has restarted has new clients, which would lose their publishes if it were skipped.
func (s *Service) hasAnnouncedStop(node uint64) bool {
	incarnation := s.incarnationOf(node)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.otherStops {
		if x.node == node && x.incarnation == incarnation {
			return true
		}
	}
	return false
}

// beginOtherStop starts this node's part in a stop, which needs no further notice to finish. s.mu is held.
func (s *Service) beginOtherStop(node uint64, q stopNotice) *otherStop {
	// The refusal must outlast the stopping node, or a client that reconnects loses its publishes.
	until := time.Now().Add(time.Duration(q.StopMillis) * time.Millisecond)
	ctx, end := context.WithDeadline(context.Background(), until.Add(leaseTime))
	jobs, allowClose := context.WithCancel(ctx)
	x := &otherStop{node: node, until: until, end: end, allowClose: allowClose}
	s.otherStops[q.ID] = x
	context.AfterFunc(ctx, func() {
		defer panics.Recover(s.o.Logger, panics.Task, nil)
		s.locked(func() { delete(s.otherStops, q.ID) })
	})
	go func() {
		defer panics.Recover(s.o.Logger, panics.Task, nil)
		defer s.locked(func() { x.progress.JobsDone, x.progress.Closed = true, true })
		incarnation := s.incarnationOf(node)
		s.locked(func() { x.incarnation = incarnation })
		if ending := s.endingGroups(ctx, node); len(ending) > 0 {
			s.drainGroups(ctx, jobs, x, ending)
		}
	}()
	return x
}

func (s *Service) locked(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// refusedFor returns the groups that are refused because of an earlier notice of a node.
func (s *Service) refusedFor(node uint64) (refused []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.otherStops {
		if x.node == node {
			refused = append(refused, x.refused...)
		}
	}
	slices.Sort(refused)
	return slices.Compact(refused)
}

// endingGroups returns the groups that the stops in progress leave without a quorum. This node counts the voters
// itself, because a limping node reaches none, and would have every client closed. It counts twice, because
// a voter that misses one request may only have stalled. Groups that are still refused need no count.
func (s *Service) endingGroups(ctx context.Context, node uint64) []uint64 {
	refused := s.refusedFor(node)
	ending := slices.DeleteFunc(slices.Clone(s.o.Groups.All()), func(id uint64) bool { return slices.Contains(refused, id) })
	ending = s.groupsAtRisk(ctx, ending)
	for range 2 {
		counts := s.countVoters(ctx, ending, countTimeout)
		ending = slices.DeleteFunc(ending, func(id uint64) bool { return !counts[id].loseQuorum() })
	}
	if len(ending) > 0 {
		s.o.Logger.Info("closing the publishers without confirms of Raft groups that lose their quorum by a node's stop", "groups", ending)
	}
	return append(ending, refused...)
}

// drainGroups drains this node's clients of the given groups. It closes them once jobs has ended, or the time
// for jobs. Most of the time is kept for the close, because only the close saves the last publishes.
func (s *Service) drainGroups(ctx, jobs context.Context, x *otherStop, ending []uint64) {
	affected := s.clientsAtRisk(ending)
	left := time.Until(x.until)
	jobTime := min(s.JobTime(), left-closeTime)
	if !s.o.Stopping() { // the node's own stop has promised more
		jobTime = min(jobTime, left/3)
	}
	jobsUntil := time.Now().Add(jobTime)
	s.awaitJobs(ctx, affected, entry.PauseLasting, jobsUntil)
	s.locked(func() { x.progress.JobsDone = true })
	task.Sleep(jobs, time.Until(jobsUntil))
	s.locked(func() { x.refused = ending })
	go s.readmit(ctx, x, ending)
	closing := affected()
	hadClients := slices.ContainsFunc(closing, func(c *endpoint.Conn) bool { return !c.Ending() })
	s.locked(func() { x.progress.HadClients = hadClients })
	// There is no further time for jobs, because new clients are waiting.
	s.disconnect(ctx, closing, endpoint.Disconnection{Why: session.Error{Text: quorumReason}, ConfirmWait: min(confirmWait, left/6)})
}

// clientsAtRisk returns a function that lists the connections that could lose publishes with the given groups. Other clients
// stay, because they can outlast a quick restart, and a close would delete their exclusive queues. If this node
// stops too, it needs the quorum for all its clients' last acknowledgements and confirms. A listed connection stays
// listed, because the pause of its deliveries ends only with its close.
func (s *Service) clientsAtRisk(ending []uint64) func() []*endpoint.Conn {
	listed := map[*endpoint.Conn]bool{}
	newSince := time.Now().Add(-newClientTime)
	return func() []*endpoint.Conn {
		return slices.DeleteFunc(s.allConnections(), func(c *endpoint.Conn) bool {
			// A connection without a session may yet turn out to be a sidecar's, which resends its publishes.
			if attached, ok := c.Session().(*session.Session); ok && dependsOn(ending, attached.Group()) {
				info := c.Info()
				listed[c] = listed[c] || (!info.Exact && (c.MayPublishUnconfirmed() || info.Since.After(newSince) || s.o.Stopping()))
			}
			return !listed[c]
		})
	}
}

// dependsOn reports whether a client of a group needs one of the ending groups. Every client needs the system group.
func dependsOn(ending []uint64, used uint64) bool {
	return slices.Contains(ending, groups.System) || slices.Contains(ending, used)
}

// readmit ends the refusal of each group once the group has a quorum and a leader again, or this node has noticed
// that the quorum is gone. In between, the node would accept a client and lose its publishes.
func (s *Service) readmit(ctx context.Context, x *otherStop, refused []uint64) {
	defer panics.Recover(s.o.Logger, panics.Task, nil)
	for len(refused) > 0 && task.Sleep(ctx, quorumInterval) {
		counts := s.countVoters(ctx, refused, countTimeout)
		refused = slices.DeleteFunc(slices.Clone(refused), func(id uint64) bool {
			restored := counts[id].keepQuorum() && s.o.Groups.Status(id).Leader != 0 // a late election would close the client
			return restored || (!counts[id].affected && !s.o.Groups.Registered(id))
		})
		s.locked(func() { x.refused = refused })
	}
}

// GroupRefusal returns the error for a new client of a Raft group that is losing its quorum by a stop, or nil.
func (s *Service) GroupRefusal(group uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.otherStops {
		if dependsOn(x.refused, group) {
			return errors.New(quorumReason)
		}
	}
	return nil
}
