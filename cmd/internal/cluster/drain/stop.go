package drain

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// stopNotice tells the other nodes of a node's stop. It is repeated until they have finished.
type stopNotice struct {
	ID         string `json:"id"`
	StopMillis int64  `json:"stop_millis"` // the time that is left for the drain
	// Close is set once no node waits for a job. An earlier close would keep a job from publishing its
	// result through another node.
	Close bool `json:"close"`
}

// stopProgress is a node's response to a stopNotice.
type stopProgress struct {
	JobsDone bool `json:"jobs_done"`
	Closed   bool `json:"closed"`
	// HadClients is set if the node had to close a client for this notice.
	HadClients bool `json:"had_clients"`
}

// ownStop is the state of this node's stop. One goroutine at a time uses it.
type ownStop struct {
	until time.Time // the other nodes get no more time
	// The incarnation in which each node was told of the stop, and in which it has finished its part.
	told, finished map[uint64]uint64
	skipped        []uint64 // the nodes that did not respond promptly while no quorum was at risk
	hadClients     bool     // another node has closed a client in the current round of notices
}

var noticeMethod = peer.Method[stopNotice, stopProgress]{Name: "stop-notice"}

// Stop drains and closes all clients of a node that stops, and the other nodes' clients that cannot do
// without it. It leaves a tenth of the time of ctx for the rest of the stop.
func (s *Service) Stop(ctx context.Context, reason string) error {
	left := s.o.StopTime()
	if end, ok := ctx.Deadline(); ok {
		left = time.Until(end)
	}
	s.own = ownStop{until: time.Now().Add(left - left/10), told: map[uint64]uint64{}, finished: map[uint64]uint64{}}
	ctx, cancel := context.WithDeadline(ctx, s.own.until)
	defer cancel()
	how := endpoint.Disconnection{JobsUntil: time.Now().Add(min(s.JobTime(), left/2)), ConfirmWait: min(confirmWait, left/4)}
	// The other nodes are told last, so that they serve their clients for as long as possible. They must not wait for
	// slow answers to the close here, though, or their own clients would have no time to answer.
	ownDrain, endOwnDrain := context.WithDeadline(ctx, how.JobsUntil)
	othersDone := make(chan struct{})
	go func() {
		defer close(othersDone)
		defer panics.Recover(s.o.Logger, panics.Task, nil)
		<-ownDrain.Done()
		s.awaitOtherNodes(ctx)
	}()
	s.awaitJobs(ctx, s.allConnections, entry.PauseLasting, how.JobsUntil)
	how.Why = s.clients.StopAccepting(reason)
	s.disconnect(ctx, s.allConnections(), how)
	endOwnDrain()
	<-othersDone
	s.endShares()
	return s.clients.Close(ctx, reason)
}

// FinishStop follows Stop, just before the node leaves its groups, and has the other nodes judge the quorums again.
// Seconds can pass between the two, in which a voter can fail, a restarted node can admit clients, or a client can
// begin to publish. A close can take seconds too, so the notice is repeated until no node has a client to close.
func (s *Service) FinishStop(ctx context.Context) {
	ctx, cancel := context.WithDeadline(ctx, s.own.until)
	defer cancel()
	for again := true; again; again = s.own.hadClients {
		s.own.hadClients = false
		for _, node := range slices.AppendSeq(s.own.skipped, maps.Keys(s.own.finished)) {
			delete(s.own.told, node)
		}
		s.own.skipped = nil
		s.awaitOtherNodes(ctx)
	}
}

// awaitOtherNodes tells the other nodes of this node's stop, and waits until they have drained the
// clients that depend on it. A new incarnation of a node gets its own notice, because it has new clients.
func (s *Service) awaitOtherNodes(ctx context.Context) {
	s.exiting.Store(true)       // before the others are told, so that two nodes that stop together do not count on each other
	if s.o.Groups.IsStandby() { // its clients have no sessions
		return
	}
	for ctx.Err() == nil {
		var untold []uint64
		for _, node := range s.servingNodes() {
			incarnation := s.incarnationOf(node)
			if before, told := s.own.told[node]; node != s.o.Groups.Self() && (!told || before != incarnation) {
				s.own.told[node] = incarnation
				untold = append(untold, node)
			}
		}
		if len(untold) == 0 {
			return
		}
		s.tellNodes(ctx, untold)
	}
}

// servingNodes returns the nodes that may have clients.
func (s *Service) servingNodes() []uint64 {
	if nodes, known := s.registeredNodes(); known {
		return nodes
	}
	return s.o.Groups.Members()
}

// tellNodes repeats the notice of this node's stop until each of the nodes has finished its part, or is declared down.
// If all quorums are known to outlast the stop, a node that does not respond promptly has nothing to lose, and is skipped.
func (s *Service) tellNodes(ctx context.Context, waiting []uint64) {
	method := noticeMethod
	harmless := len(s.groupsAtRisk(ctx, s.o.Groups.All())) == 0
	if harmless {
		method.Timeout = promptTime
	}
	notice := stopNotice{ID: fmt.Sprintf("%d/%d", s.o.Groups.Self(), time.Now().UnixNano())}
	for len(waiting) > 0 {
		notice.StopMillis = time.Until(s.own.until).Milliseconds()
		progress, failed := method.CallAll(ctx, s.o.Groups.Peers(), waiting, notice)
		serving := s.servingNodes()
		waiting = slices.DeleteFunc(waiting, func(node uint64) bool {
			if harmless && failed[node] != nil {
				s.own.skipped = append(s.own.skipped, node)
				return true
			}
			if progress[node].Closed {
				s.own.finished[node] = s.own.told[node]
				s.own.hadClients = s.own.hadClients || progress[node].HadClients
			}
			return progress[node].Closed || !slices.Contains(serving, node) || !s.mayStillAnswer(node, failed[node])
		})
		notice.Close = !slices.ContainsFunc(waiting, func(node uint64) bool { return !progress[node].JobsDone })
		if len(waiting) > 0 && !task.Sleep(ctx, pollInterval) {
			s.o.Logger.Warn("other nodes have not finished their part of this stop; if it ends a quorum, "+
				"their clients' last unconfirmed publishes may be lost", "nodes", waiting)
			return
		}
	}
}

// mayStillAnswer reports whether a stop waits for a node after a notice to it has ended with err. A node that has stalled
// or disconnected keeps its clients until it is declared down, and would lose their publishes if it returned untold.
func (s *Service) mayStillAnswer(node uint64, err error) bool {
	incarnation, finished := s.own.finished[node]
	switch {
	case err == nil || errors.Is(err, context.DeadlineExceeded):
		return true
	case s.hasAnnouncedStop(node):
		return false
	case finished && incarnation == s.own.told[node]: // it was told once, and has probably stopped too
		return false
	}
	return s.o.Groups.Registered(groups.System) // without a quorum, nothing would declare a dead node down
}
