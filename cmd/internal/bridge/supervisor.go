package bridge

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/panics"
)

// Bridge is one that this node knows of.
type Bridge struct {
	Vhost, VhostID  string
	Component, Name string
	Value           string // of its parameter
	User            string // the owner, whose rights the bridge has
	// Revision orders the changes of a vhost's parameters. It is 0 for a value that was stored
	// before feature level 3.
	Revision uint64
}

type key struct{ vhost, component, name string }

func (b *Bridge) key() key { return key{b.Vhost, b.Component, b.Name} }

// Options are what a Supervisor needs.
type Options struct {
	Guard  *Guard
	Rights Rights
	// Known are the cluster's bridges, and which of them are to run on this node now; nil while the node does not know.
	Known func() map[Bridge]bool
	// Here opens a connection to this cluster that logs in as a user without a password.
	Here      func(user, vhost, title string) (net.Conn, error)
	Look      Look
	Positions Positions
	// Cluster is this cluster's name, for headers.
	Cluster func() string
	// Finished removes the parameter of a bridge that has done its work.
	Finished func(context.Context, Bridge) error
	Logger   *slog.Logger
}

// Positions keeps shovels' positions in streams in the replicated state.
type Positions struct {
	Load  func(context.Context, Bridge) (string, error) // "" for none
	Store func(ctx context.Context, b Bridge, value string) error
}

const (
	lookEvery  = time.Second
	bridgesMax = 1000
	delayMax   = time.Minute
)

// Supervisor runs the bridges of a node.
type Supervisor struct {
	o     Options
	world world
	kick  chan struct{}

	mu      sync.Mutex
	workers map[key]*worker
	running sync.WaitGroup
}

// New makes a Supervisor; Run has it work.
func New(o Options) *Supervisor {
	return &Supervisor{o: o, world: world{guard: o.Guard, here: o.Here, rights: &o.Rights}, kick: make(chan struct{}, 1), workers: map[key]*worker{}}
}

// Run runs the wanted bridges until ctx ends, and waits for them.
func (s *Supervisor) Run(ctx context.Context) {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for ctx.Err() == nil {
		s.adjust(ctx)
		select {
		case <-ctx.Done():
		case <-tick.C:
		case <-s.kick:
		}
	}
	s.running.Wait()
}

// Look has it see soon what is wanted.
func (s *Supervisor) Look() {
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

// adjust starts what is wanted and ends what is not. A bridge whose parameter has changed begins anew.
func (s *Supervisor) adjust(ctx context.Context) {
	known := s.o.Known()
	keys := map[key]bool{}
	for b := range known {
		keys[b.key()] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, w := range s.workers {
		switch here := known[w.bridge]; {
		case known != nil && !keys[k]:
			w.stop(errRemoved)
		case !here:
			w.stop(errElsewhere)
		default:
			continue
		}
		delete(s.workers, k)
	}
	waiting := 0
	for b, here := range known {
		switch {
		case !here || s.workers[b.key()] != nil:
		case len(s.workers) < bridgesMax:
			s.start(ctx, b)
		default:
			waiting++
		}
	}
	if waiting > 0 {
		limits.Bridges.Report(s.o.Logger, fmt.Sprintf("%d not started", waiting))
	}
}

// start starts a worker once its predecessor on this node, if there is one, has gone.
func (s *Supervisor) start(ctx context.Context, b Bridge) {
	ctx, stop := context.WithCancelCause(ctx)
	w := &worker{s: s, bridge: b, stop: stop, log: s.o.Logger.With("component", b.Component, "name", b.Name, "vhost", b.Vhost)}
	w.say(Starting, "")
	reportPrefetch(s.o.Logger, b)
	s.workers[b.key()] = w
	s.running.Go(func() { panics.Restart(ctx, w.log, panics.Bridge, w.work) })
}

// Restart has a bridge of this node begin anew; false if it is not here.
func (s *Supervisor) Restart(vhost, component, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := key{vhost, component, name}
	w := s.workers[k]
	if w != nil {
		w.stop(errRestart)
		delete(s.workers, k)
		s.Look()
	}
	return w != nil
}

// Status are the bridges of this node, by vhost and name.
func (s *Supervisor) Status() []Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := make([]Status, 0, len(s.workers))
	for _, w := range s.workers {
		status := w.Status()
		status.Aside.Queue = asideQueue(status.Name)
		status.Aside.Messages += s.o.Look.Queue(status.Vhost, status.Aside.Queue).Ready
		list = append(list, status)
	}
	slices.SortFunc(list, func(a, b Status) int {
		return strings.Compare(a.Vhost+"\x00"+a.Component+"\x00"+a.Name, b.Vhost+"\x00"+b.Component+"\x00"+b.Name)
	})
	return list
}
