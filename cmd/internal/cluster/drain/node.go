package drain

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

const (
	// confirmWait limits a connection's wait for its last confirms, and that for its last commands.
	confirmWait = 4 * time.Second
	// pollInterval is the time between two checks of a drain's progress.
	pollInterval = 20 * time.Millisecond

	// A drained node closes its clients in portions, so that they do not all arrive at the other nodes
	// at once.
	portions        = 50
	portionMin      = 20
	portionInterval = 200 * time.Millisecond
)

// Options configure New.
type Options struct {
	Groups *groups.Set
	Logger *slog.Logger
	// StopTime returns the setting drain-seconds.
	StopTime func() time.Duration
	// Stopping reports whether the node's stop has begun.
	Stopping func() bool
}

// Service drains the clients of its node, and coordinates the drains of all nodes.
type Service struct {
	o       Options
	clients *amqp.Server

	exiting atomic.Bool // the node's own clients have had their time
	own     ownStop

	mu         sync.Mutex
	shares     map[string]*share     // by the operation's id
	otherStops map[string]*otherStop // by the notice's id
	stopped    bool
}

// New returns a Service, and registers its handlers for the other nodes.
func New(o Options) *Service {
	s := &Service{o: o, shares: map[string]*share{}, otherStops: map[string]*otherStop{}}
	stepMethod.Serve(o.Groups.Peers(), s.takeStep)
	noticeMethod.ServeFrom(o.Groups.Peers(), s.takeNotice)
	voterMethod.Serve(o.Groups.Peers(), s.voterState)
	return s
}

// Connect supplies the node's clients. It must be called before the Raft groups start.
func (s *Service) Connect(clients *amqp.Server) { s.clients = clients }

// Open returns the number of the node's client connections.
func (s *Service) Open() int { return s.clients.Open() }

// JobTime returns the time that consumers get to settle their deliveries, unless the operation has a
// time of its own.
func (s *Service) JobTime() time.Duration { return s.o.StopTime() / 2 }

// Evict drains and closes the clients of a node that keeps running, and refuses new ones already.
func (s *Service) Evict(ctx context.Context, reason string) {
	how := endpoint.Disconnection{Why: session.Error{Text: reason}, JobsUntil: time.Now().Add(s.JobTime()), ConfirmWait: confirmWait}
	s.awaitJobs(ctx, s.allConnections, entry.PauseLasting, how.JobsUntil)
	all := attached(s.allConnections())
	portion := max(len(all)/portions+1, portionMin)
	task.Each(s.o.Logger, panics.Connection, all, func(i int, c *endpoint.Conn) {
		task.Sleep(ctx, time.Duration(i/portion)*portionInterval)
		c.Disconnect(ctx, how)
	})
}

func (s *Service) allConnections() []*endpoint.Conn { return s.clients.Endpoints() }

// connections returns the node's connections to a vhost, or with "" all connections.
func (s *Service) connections(vhost string) []*endpoint.Conn {
	return slices.DeleteFunc(s.allConnections(), func(c *endpoint.Conn) bool { return vhost != "" && c.Vhost() != vhost })
}

func attached(list []*endpoint.Conn) []*endpoint.Conn {
	return slices.DeleteFunc(list, func(c *endpoint.Conn) bool { return c.Session() == nil })
}

// awaitJobs waits until the clients have settled their deliveries, including those that connect
// meanwhile.
func (s *Service) awaitJobs(ctx context.Context, list func() []*endpoint.Conn, pause entry.DrainPause, until time.Time) {
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	var running sync.WaitGroup
	defer running.Wait()
	var busy atomic.Int64
	seen := map[*endpoint.Conn]bool{}
	for ctx.Err() == nil {
		for _, c := range attached(list()) {
			if seen[c] {
				continue
			}
			seen[c] = true
			busy.Add(1)
			running.Go(func() {
				defer panics.Recover(s.o.Logger, panics.Connection, nil)
				defer busy.Add(-1)
				c.AwaitJobs(ctx, pause)
			})
		}
		if len(seen) == 0 || (task.Sleep(ctx, pollInterval) && busy.Load() == 0) {
			return
		}
	}
	if len(seen) > 0 && !time.Now().Before(until) {
		s.o.Logger.Info("the drain's time is over; unacknowledged messages will be delivered again")
	}
}

func (s *Service) disconnect(ctx context.Context, list []*endpoint.Conn, how endpoint.Disconnection) {
	task.Each(s.o.Logger, panics.Connection, list, func(_ int, c *endpoint.Conn) { c.Disconnect(ctx, how) })
}
