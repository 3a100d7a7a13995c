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
}

var (
	noticeMethod = peer.Method[stopNotice, stopProgress]{Name: "stop-notice"}
	// stoppingMethod reports whether a node is about to exit.
	stoppingMethod = peer.Method[peer.None, bool]{Name: "stopping"}
)

// Stop drains and closes all clients of a node that stops, and the other nodes' clients that cannot do
// without it. It leaves a tenth of the time of ctx for the rest of the stop.
func (s *Service) Stop(ctx context.Context, reason string) error {
	left := s.o.StopTime()
	if end, ok := ctx.Deadline(); ok {
		left = time.Until(end)
	}
	ctx, cancel := context.WithTimeout(ctx, left-left/10)
	defer cancel()
	how := endpoint.Disconnection{JobsUntil: time.Now().Add(min(s.JobTime(), left/2)), ConfirmWait: min(confirmWait, left/4)}
	// The other nodes are told last, so that they serve their clients for as long as possible, and judge
	// the quorum as it is at this node's exit. Slow clients here must not take all of their time, though.
	ownDrain, endOwnDrain := context.WithTimeout(ctx, left*2/3)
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

// awaitOtherNodes tells the other nodes of this node's stop, and waits until they have drained the
// clients that depend on it.
func (s *Service) awaitOtherNodes(ctx context.Context) {
	s.stopping.Store(true)      // before the others are told, so that two nodes that stop together do not count on each other
	if s.o.Groups.IsStandby() { // its clients have no sessions
		return
	}
	self := s.o.Groups.Self()
	until, _ := ctx.Deadline()
	notice := stopNotice{ID: fmt.Sprintf("%d/%d", self, until.UnixNano())}
	finished := map[uint64]bool{self: true}
	unfinished := func() []uint64 { // a node may start, or be declared down, meanwhile
		nodes, known := s.registeredNodes()
		if !known {
			nodes = s.o.Groups.Members()
		}
		return slices.DeleteFunc(nodes, func(node uint64) bool { return finished[node] })
	}
	for waiting := unfinished(); len(waiting) > 0; {
		notice.StopMillis = time.Until(until).Milliseconds()
		progress, failed := noticeMethod.CallAll(ctx, s.o.Groups.Peers(), waiting, notice)
		for _, node := range waiting {
			finished[node] = progress[node].Closed || !s.mayStillAnswer(node, failed[node])
		}
		waiting = unfinished()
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
	switch {
	case err == nil || errors.Is(err, context.DeadlineExceeded):
		return true
	case errors.Is(err, peer.ErrUnknownMethod) || s.hasAnnouncedStop(node):
		return false
	}
	return s.o.Groups.Registered(groups.System) // without a quorum, nothing would declare a dead node down
}
