package bridge

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// Bridge is the definition of a shovel, a federation link or a migration.
type Bridge struct {
	Vhost, VhostID  string
	Component, Name string
	Value           string // the parameter's JSON value
	User            string // the owner, whose rights the bridge has
	// Revision orders the changes of a vhost's parameters. It is 0 for a value that an older
	// release has stored.
	Revision uint64
	Held     bool // the cluster was restored, and must not contact other brokers
}

type key struct{ vhost, component, name string }

func (b *Bridge) key() key { return key{b.Vhost, b.Component, b.Name} }

// title names the bridge in a sentence.
func (b *Bridge) title() string {
	return fmt.Sprintf("%s '%s' in vhost '%s'", b.Component, b.Name, b.Vhost)
}

// Options are what a Supervisor needs.
type Options struct {
	Guard  *Guard
	Rights Rights
	// Known returns the cluster's bridges, with true for those that should run on this node now. It
	// returns nil while the node does not know them.
	Known func() map[Bridge]bool
	// Here opens a connection to this cluster that logs in as a user without a password.
	Here func(user, vhost, title string) (net.Conn, error)
	Look Look
	// Cluster is this cluster's name, for headers.
	Cluster func() string
	// Migrate runs a migration until ctx ends. It returns nil if the migration is over.
	Migrate func(context.Context, MigrationJob) error
	Logger  *slog.Logger
	// Predeclared is the default of a shovel's src-predeclared and dest-predeclared.
	Predeclared bool
}

// Store keeps the progress of bridges in the replicated state.
type Store interface {
	// BridgePosition returns a shovel's position in its stream, or "".
	BridgePosition(context.Context, Bridge) (string, error)
	StoreBridgePosition(ctx context.Context, b Bridge, value string) error
	// FinishBridge removes the parameter of a bridge that has done its work.
	FinishBridge(context.Context, Bridge) error
}

const (
	pollInterval = time.Second
	bridgesMax   = 1000
	delayMax     = time.Minute
)

// Supervisor runs the bridges of a node.
type Supervisor struct {
	store Store
	o     Options
	world world
	kick  task.Signal

	mu      sync.Mutex
	workers map[key]*worker  // all bridges of this node, also waiting and ended ones
	active  map[*worker]bool // the workers that hold one of the bridgesMax slots
	queue   []*worker        // the workers that wait for a slot, oldest first
	running sync.WaitGroup
}

// New returns a Supervisor, which starts no bridge until Run is called.
func New(o Options) *Supervisor {
	return &Supervisor{
		o: o, world: world{guard: o.Guard, here: o.Here, rights: &o.Rights}, kick: task.NewSignal(),
		workers: map[key]*worker{}, active: map[*worker]bool{},
	}
}

// Connect sets the store in which bridges keep their progress. It must be called before Run.
func (s *Supervisor) Connect(store Store) { s.store = store }

// Run runs the wanted bridges until ctx ends, and waits for them.
func (s *Supervisor) Run(ctx context.Context) {
	for ctx.Err() == nil {
		s.adjust(ctx)
		s.kick.Sleep(ctx, task.UntilTick(ctx, pollInterval))
	}
	s.running.Wait()
}

// Look wakes the supervisor to check which bridges should run. It does not block.
func (s *Supervisor) Look() {
	s.kick.Wake()
}

// adjust ends the bridges that should no longer run on this node, and adds the new ones. A running
// bridge that was changed or restarted starts again at once, even if the node is at its limit of
// bridges.
func (s *Supervisor) adjust(ctx context.Context) {
	known := s.o.Known()
	keys := map[key]bool{}
	for b := range known {
		keys[b.key()] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	hadPlace := map[key]bool{}
	for k, w := range s.workers {
		switch here := known[w.bridge]; {
		case known != nil && !keys[k]:
			w.stop(errRemoved)
		case !here:
			w.stop(errElsewhere)
		case w.restarting:
		default:
			continue
		}
		hadPlace[k] = s.active[w]
		delete(s.active, w)
		delete(s.workers, k)
	}
	s.queue = slices.DeleteFunc(s.queue, func(w *worker) bool { return s.workers[w.bridge.key()] != w })
	for b, here := range known {
		if !here || s.workers[b.key()] != nil {
			continue
		}
		w := newWorker(s, b)
		s.workers[b.key()] = w
		if hadPlace[b.key()] {
			s.start(ctx, w)
		} else {
			s.enqueue(w)
		}
	}
	s.startQueued(ctx)
	if len(s.queue) > 0 {
		limits.Bridges.Report(s.o.Logger, fmt.Sprintf("%d not started, first the %s", len(s.queue), s.queue[0].bridge.title()))
	}
}

// enqueue queues a bridge until the node's limit on running bridges lets it start. The caller holds
// mu.
func (s *Supervisor) enqueue(w *worker) {
	w.setState(Waiting, reasonQueued)
	s.queue = append(s.queue, w)
}

// startQueued starts waiting bridges, oldest first, up to the node's limit on running bridges. The
// caller holds mu.
func (s *Supervisor) startQueued(ctx context.Context) {
	for len(s.queue) > 0 && len(s.active) < bridgesMax && ctx.Err() == nil {
		s.start(ctx, s.queue[0])
		s.queue[0] = nil
		s.queue = s.queue[1:]
	}
}

// start runs a bridge, and counts it toward the node's limit on running bridges. The caller holds
// mu.
func (s *Supervisor) start(ctx context.Context, w *worker) {
	own, stop := context.WithCancelCause(ctx)
	w.stop = stop
	w.vacate = func() { s.vacate(ctx, w) }
	w.setState(Starting, "")
	reportPrefetch(s.o.Logger, w.bridge)
	s.active[w] = true
	s.running.Go(func() { task.Restart(own, w.log, panics.Bridge, w.work) })
}

// vacate stops counting an ended bridge toward the node's limit on running bridges. Its status
// stays listed.
func (s *Supervisor) vacate(ctx context.Context, w *worker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !w.restarting {
		delete(s.active, w)
		s.startQueued(ctx)
	}
}

// Restart restarts a bridge, and reports whether this node has it. A bridge that waits because the
// node runs too many others keeps waiting.
func (s *Supervisor) Restart(vhost, component, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.workers[key{vhost, component, name}]
	if w != nil && !w.Status().Queued() {
		w.restarting = true
		w.stop(errRestart)
		s.Look()
	}
	return w != nil
}

// Status returns the status of this node's bridges, sorted by vhost and name.
func (s *Supervisor) Status() []Status {
	s.mu.Lock()
	list := make([]Status, 0, len(s.workers))
	for _, w := range s.workers {
		if !w.restarting {
			list = append(list, w.Status())
		}
	}
	s.mu.Unlock()
	for i := range list {
		if status := &list[i]; !status.Queued() && status.Component != ComponentMigration {
			status.Aside.Queue = asideQueue(status.Name)
			status.Aside.Messages += s.o.Look.Queue(status.Vhost, status.Aside.Queue).Ready
		}
	}
	slices.SortFunc(list, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Component, b.Component), cmp.Compare(a.Name, b.Name))
	})
	return list
}
