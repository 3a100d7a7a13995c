package sidecar

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// concurrentResumes spreads the reconnects after a failover.
	concurrentResumes = 128
	// acceptPause follows a failure to accept a connection, such as a lack of file descriptors.
	acceptPause = 100 * time.Millisecond
)

// Sidecar carries the connections of applications to a cluster and its standby.
type Sidecar struct {
	o       Options
	nodes   *nodes
	closed  closedConns
	report  report
	logins  knownLogins
	shared  state.Shared
	large   *largeDeliveries
	resumes chan struct{} // has an element for each resume in progress

	processes     processes
	closedSockets closedSockets

	forgotten    sync.Map      // has the vhosts of state.Forgotten, until their next promotion
	unreplicated atomic.Uint64 // the publishes that a standby may have lacked when the sidecar stopped

	ctx     context.Context // ends when Shutdown returns or gives up
	cancel  context.CancelFunc
	serving sync.WaitGroup

	mu           sync.Mutex
	stopped      bool
	lastAccepted time.Time
	listeners    []net.Listener
	roles        map[*application]role
	generations  map[string]generation // by vhost
}

// generation is the newest one that has served a vhost. Another cluster's vhost has another id.
type generation struct {
	deployment, vhostID string
	number              uint64
}

// sameDeployment reports whether two ids may name one deployment, whose nodes may not know its id yet.
func sameDeployment(a, b string) bool { return a == b || a == "" || b == "" }

func (g generation) sameVhost(other generation) bool {
	return g.vhostID == other.vhostID && sameDeployment(g.deployment, other.deployment)
}

// follows reports whether g was promoted in the place of an older generation.
func (g generation) follows(older generation) bool {
	return g.sameVhost(older) && g.number > older.number
}

// New returns a Sidecar. It connects to a node only once an application has connected.
func New(o Options) (*Sidecar, error) {
	addresses, err := o.complete()
	if err != nil {
		return nil, err
	}
	s := &Sidecar{o: o, resumes: make(chan struct{}, concurrentResumes), generations: map[string]generation{}}
	s.roles = map[*application]role{}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.closed.byVhost = map[string][]*closedConn{}
	s.processes.byID = map[string]*process{}
	s.closed.all = map[*conn]generation{}
	s.shared.Sizes = state.DefaultSizes
	s.shared.Limit = o.MemoryLimit
	s.large = newLargeDeliveries(o.MemoryLimit / 2)
	s.report.log = o.Logger
	s.nodes = newNodes(s, addresses)
	return s, nil
}

// Serve accepts applications until Shutdown, and then returns nil. It closes l.
func (s *Sidecar) Serve(l net.Listener) error {
	defer l.Close() //nolint:errcheck // Shutdown may have closed it
	s.mu.Lock()
	s.listeners = append(s.listeners, l)
	s.mu.Unlock()
	for !s.isStopped() {
		nc, err := l.Accept()
		switch {
		case err == nil:
			s.start(nc)
		case s.isStopped():
		case errors.Is(err, net.ErrClosed):
			return err
		default:
			s.report.warn("cannot accept a connection", err.Error())
			task.Sleep(s.ctx, acceptPause)
		}
	}
	return nil
}

// Dial returns a connection through the sidecar, and ignores its arguments. It fits the field Dial of
// amqp091-go's Config. The library's URL gives the login and the vhost, and must begin with amqp://, because
// the sidecar adds TLS. For AMQP 1.0, pass the connection to go-amqp's NewConn.
func (s *Sidecar) Dial(_, _ string) (net.Conn, error) {
	theirs, ours := net.Pipe()
	if !s.start(ours) {
		return nil, fmt.Errorf("the sidecar has been shut down: %w", net.ErrClosed)
	}
	return ownEnd{theirs}, nil
}

// ownEnd is an application's end of a pipe. Its errors after Close are those of a socket, which libraries ignore.
type ownEnd struct{ net.Conn }

func (c ownEnd) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, io.ErrClosedPipe) {
		err = net.ErrClosed
	}
	return n, err
}

// start serves an application's connection, or closes it and returns false after Shutdown.
func (s *Sidecar) start(nc net.Conn) bool {
	a := newApplication(s, nc)
	return s.run(a, a, a.serve)
}

// run is start for an application with its first role, which serve runs.
func (s *Sidecar) run(a *application, first role, serve func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		_ = a.Close()
		return false
	}
	s.roles[a] = first
	s.lastAccepted = time.Now()
	s.serving.Go(func() {
		defer s.remove(a)
		defer panics.Recover(s.o.Logger, panics.Connection, nil)
		serve()
	})
	return true
}

// assign gives an application its next role, and reports false after Shutdown.
func (s *Sidecar) assign(a *application, next role) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopped {
		s.roles[a] = next
	}
	return !s.stopped
}

func (s *Sidecar) remove(a *application) {
	_ = a.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.roles, a)
}

func (s *Sidecar) isStopped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopped
}

func (s *Sidecar) applications() map[*application]role {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.roles)
}

// connections returns those that have an application.
func (s *Sidecar) connections() (all []*conn) {
	for _, r := range s.applications() {
		if c, ok := r.(*conn); ok {
			all = append(all, c)
		}
	}
	return all
}

// Check returns nil once a node accepts connections. If ctx ends first, the error has each node's problem.
func (s *Sidecar) Check(ctx context.Context) error {
	for ctx.Err() == nil && s.ctx.Err() == nil {
		if n := s.nodes.choose(ctx, wish{}, false); n != nil && s.nodes.probe(ctx, n, s.nodes.timeout(n)) == nil {
			return nil
		}
	}
	return errors.New("no node accepts connections: " + s.nodes.problems())
}

func (s *Sidecar) newestGeneration(vhost string) generation {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.generations[vhost]
}

// noteGeneration records the generation of a vhost's node, and moves the vhost's connections away from older
// ones.
func (s *Sidecar) noteGeneration(vhost string, g generation) {
	s.mu.Lock()
	known := s.generations[vhost]
	if !known.follows(g) {
		s.generations[vhost] = g
	}
	if g.follows(known) {
		s.shared.Results.Undecided.Add(1)
		s.serving.Go(func() { s.awaitRepeats(vhost, g) })
	}
	s.mu.Unlock()
	if !known.sameVhost(g) || known.number == g.number {
		return
	}
	newest := g
	newest.number = max(g.number, known.number)
	for _, c := range s.connections() {
		c.leaveOlder(newest)
	}
}

// leadsToItself reports whether a connection has reached one of the sidecar's own listeners.
func (s *Sidecar) leadsToItself(nc net.Conn) bool {
	from, _ := nc.LocalAddr().(*net.TCPAddr)
	to, _ := nc.RemoteAddr().(*net.TCPAddr)
	if from == nil || to == nil || (!to.IP.IsLoopback() && !to.IP.Equal(from.IP)) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.listeners, func(l net.Listener) bool {
		own, _ := l.Addr().(*net.TCPAddr)
		return own != nil && own.Port == to.Port && (own.IP.IsUnspecified() || own.IP.Equal(to.IP))
	})
}
