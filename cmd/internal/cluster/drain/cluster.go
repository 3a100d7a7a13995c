package drain

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

const (
	// CloseTime is how long a coordinator waits for the nodes after the time for jobs.
	CloseTime = 12 * time.Second
	// leaseTime is how long a node continues an operation after the coordinator's last request.
	leaseTime = 10 * time.Second
	// admitAfter is the duration of the wait for jobs from which a moving vhost admits new clients.
	admitAfter = time.Second
)

// Operation is a drain of all nodes. The caller has paused its deliveries in the state machines.
type Operation struct {
	ID     string `json:"id"`
	Vhost  string `json:"vhost,omitempty"` // "" for all vhosts
	Reason string `json:"reason,omitempty"`
}

// The steps of an Operation.
const (
	stepJobs = "jobs"
	// stepCloseDirect spares the sidecars, whose applications would otherwise pause until the slowest client has answered.
	stepCloseDirect = "close-direct"
	stepClose       = "close"
	stepEnd         = "end"
)

type request struct {
	Operation
	Step       string `json:"step"`
	JobsMillis int64  `json:"jobs_millis,omitempty"` // the time that is left for jobs
}

// stepMethod starts a step at a node, and reports whether it is finished there.
var stepMethod = peer.Method[request, bool]{Name: "drain"}

// Run waits for the clients' jobs, at most until jobsUntil, and then closes the clients at all nodes. It
// returns an error if ctx ends first; any node may then call it again to continue. The clients'
// sessions stay attached until End.
func (s *Service) Run(ctx context.Context, op Operation, jobsUntil time.Time) error {
	for time.Now().Before(jobsUntil) && !s.askAll(ctx, op, stepJobs, jobsUntil) {
		if !task.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	for _, step := range []string{stepCloseDirect, stepClose} {
		for !s.askAll(ctx, op, step, jobsUntil) {
			if time.Since(jobsUntil) > CloseTime {
				s.o.Logger.Warn("a node has not closed its clients in time; their last unconfirmed publishes may be lost",
					"reason", op.Reason, "step", step)
				break
			}
			if !task.Sleep(ctx, pollInterval) {
				return ctx.Err()
			}
		}
	}
	return nil
}

// End tells the nodes that the state machines now refuse the clients, or that the operation is cancelled.
func (s *Service) End(ctx context.Context, id string) {
	s.askAll(ctx, Operation{ID: id}, stepEnd, time.Now())
}

// askAll reports whether every node that can have clients has finished a step.
func (s *Service) askAll(ctx context.Context, op Operation, step string, jobsUntil time.Time) bool {
	nodes, done := s.registeredNodes()
	answers, _ := stepMethod.CallAll(ctx, s.o.Groups.Peers(), nodes, request{op, step, time.Until(jobsUntil).Milliseconds()})
	for _, node := range nodes {
		done = done && answers[node]
	}
	return done
}

// registeredNodes returns the nodes that can have clients.
func (s *Service) registeredNodes() (nodes []uint64, known bool) {
	known = s.o.Groups.View(groups.System, func(m *core.View) {
		for _, n := range m.Nodes() {
			if n.Up {
				nodes = append(nodes, n.Node)
			}
		}
	})
	return nodes, known
}

// share is one node's part of an Operation.
type share struct {
	Operation
	ctx      context.Context
	end      context.CancelFunc
	lease    *time.Timer
	began    time.Time
	admitted bool                    // new clients have been admitted; constant once the close has begun
	finished map[string]*atomic.Bool // of the steps that have begun
}

func (x *share) isClosing() bool {
	return x.finished[stepCloseDirect] != nil || x.finished[stepClose] != nil
}

func (s *Service) takeStep(q request) (finished bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if q.Step == stepEnd || s.stopped {
		s.endShare(q.ID)
		return true
	}
	x := s.shares[q.ID]
	if x == nil {
		x = &share{Operation: q.Operation, began: time.Now(), admitted: q.Vhost == "", finished: map[string]*atomic.Bool{}}
		x.ctx, x.end = context.WithCancel(context.Background())
		x.lease = time.AfterFunc(leaseTime, func() {
			defer panics.Recover(s.o.Logger, panics.Task, nil)
			s.takeStep(request{Operation: q.Operation, Step: stepEnd})
		})
		s.shares[q.ID] = x
	}
	x.lease.Reset(leaseTime)
	if x.finished[q.Step] == nil {
		x.finished[q.Step] = new(atomic.Bool)
		go s.runStep(x, q, x.finished[q.Step])
	}
	return x.finished[q.Step].Load()
}

func (s *Service) runStep(x *share, q request, finished *atomic.Bool) {
	defer panics.Recover(s.o.Logger, panics.Task, nil)
	defer finished.Store(true)
	until := time.Now().Add(time.Duration(q.JobsMillis) * time.Millisecond)
	switch q.Step {
	case stepJobs:
		s.awaitJobs(x.ctx, func() []*endpoint.Conn { return s.connections(q.Vhost) }, entry.PauseNone, until)
	case stepCloseDirect, stepClose:
		list := s.connections(q.Vhost)
		if q.Step == stepCloseDirect {
			list = slices.DeleteFunc(attached(list), func(c *endpoint.Conn) bool { return c.Info().Exact })
		}
		if !x.admitted { // new clients are waiting for the end of the move
			list = attached(list)
		}
		s.disconnect(x.ctx, list, endpoint.Disconnection{
			Why: session.Error{Text: q.Reason}, JobsUntil: until, ConfirmWait: confirmWait, Detach: x.ctx.Done(),
		})
	}
}

// endShare ends this node's part of an operation, if it has one. s.mu is held.
func (s *Service) endShare(id string) {
	if x := s.shares[id]; x != nil {
		x.lease.Stop()
		x.end()
		delete(s.shares, id)
	}
}

func (s *Service) endShares() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
	for id := range s.shares {
		s.endShare(id)
	}
	for _, x := range s.otherStops {
		x.end()
	}
}

// Admit reports whether a new client of a moving vhost may connect, instead of waiting for the end of
// the move. It may during a long wait for jobs, which can depend on the new connection.
func (s *Service) Admit(vhost string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.shares {
		if x.Vhost == vhost && !x.isClosing() && time.Since(x.began) > admitAfter {
			x.admitted = true
			return true
		}
	}
	return false
}

// Refusal returns the error for a new client while an Operation with this Vhost closes the node's
// clients, or nil.
func (s *Service) Refusal(vhost string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.shares {
		if x.Vhost == vhost && x.isClosing() {
			return &session.Error{Code: core.CodeConnectionForced, Text: x.Reason}
		}
	}
	return nil
}
