package mover

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/drain"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	stepInterval = 200 * time.Millisecond // the shortest time between two steps of a task
	planInterval = time.Second            // the time between plans while the placement state is unchanged
	stepTimeout  = 10 * time.Second       // limits one attempt at a step
)

// Options connect a Service to its node.
type Options struct {
	Groups *groups.Set
	Dir    *datadir.Dir
	Logger *slog.Logger

	// The node's settings.
	Zone         string
	Weight       int
	Proxy        bool
	ReplaceAfter time.Duration

	// Disk returns the usage of this node's disk in bytes, or zeros if it is not to be limited.
	Disk func() (used, size uint64)
	// Slow reports whether a member should be given no leadership, because it is slow.
	Slow func(node uint64) bool
}

// Contacts knows which members are reachable.
type Contacts interface {
	// Down returns how long a member has been unreachable, or 0.
	Down(node uint64) time.Duration
}

// Retainer is a part of the node that may still need a replica.
type Retainer interface {
	// MayRetire returns the reason why a node must keep its replica, which no longer votes, or nil.
	MayRetire(ctx context.Context, group, node uint64) error
}

// Service does one node's share of placing replicas and leaders.
type Service struct {
	o   Options
	set *groups.Set
	log *slog.Logger

	clients  *drain.Service
	contacts Contacts
	streams  Retainer
	standbys Retainer // and backups

	view    atomic.Pointer[view]
	placed  atomic.Bool
	drained atomic.Bool
	woken   task.Signal

	// Each of these fields is used by only one task, and needs no lock.
	drivers task.Workers[intent]
	planner planner

	mu      sync.Mutex
	waiting map[uint64]string // by group: why the move that this node drives has not finished
	seen    []intent          // the moves in progress at the last call of noteEnded
	ended   []endedMove
	reports map[uint64]report
	samples map[uint64]sample
}

// New returns a Service. Only Connect, Load and Class may be called before the Raft groups run.
func New(o Options) *Service {
	s := &Service{
		o: o, set: o.Groups, log: o.Logger, woken: task.NewSignal(),
		waiting: map[uint64]string{}, samples: map[uint64]sample{},
	}
	s.view.Store(&view{})
	reportMethod.Serve(s.set.Peers(), s.ownReport)
	return s
}

// Connect supplies the parts of the node that depend on the Service. It must be called before the
// Raft groups start.
func (s *Service) Connect(clients *drain.Service, contacts Contacts, streams, standbys Retainer) {
	s.clients = clients
	s.contacts = contacts
	s.streams = streams
	s.standbys = standbys
}

// Load reads the system group's state, once an initial snapshot is installed.
func (s *Service) Load() { s.read() }

// Tasks returns the background work.
func (s *Service) Tasks() []task.Task {
	moves := s.task("replica moves", s.driveMoves)
	moves.Wake = s.woken
	moves.Close = s.drivers.Wait
	return []task.Task{
		moves,
		s.task("placement settings", limited(s.announce)),
		s.task("new groups", limited(s.openGroups)),
		s.task("durability classes", limited(s.recordClasses)),
		s.task("placement planner", limited(s.lead)),
		s.task("drained clients", s.closeClients),
	}
}

type step func(context.Context, *view) error

// task returns a task that takes a step after changes of the groups of a formed cluster.
func (s *Service) task(name string, take step) task.Task {
	return task.Task{Name: name, Interval: stepInterval, On: s.set.Changes(), Step: func(ctx context.Context) error {
		if v := s.read(); v.cluster != "" {
			return take(ctx, v)
		}
		return nil
	}}
}

// limited ends a step after stepTimeout.
func limited(take step) step {
	return func(ctx context.Context, v *view) error {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		return take(ctx, v)
	}
}

// announce keeps this node's record equal to its settings.
func (s *Service) announce(ctx context.Context, v *view) error {
	self := s.set.Self()
	if !slices.Contains(s.set.Members(), self) || v.Nodes[self] == s.record(v) {
		return nil
	}
	return s.change(ctx, func(v *view) error {
		v.Nodes[self] = s.record(v)
		if v.Balance == nil && s.o.Dir.Identity().Balance {
			v.Balance = new(true)
		}
		for _, status := range s.set.Statuses() {
			if status.LastIndex > 0 || len(status.Voters) > 0 {
				v.Founded = max(v.Founded, status.Group)
			}
		}
		return nil
	})
}

func (s *Service) record(v *view) member {
	m := v.Nodes[s.set.Self()]
	voters := s.set.Status(groups.System).Voters
	m.Zone = s.o.Zone
	m.Weight = s.o.Weight
	m.Proxy = s.o.Proxy
	m.Active = m.Active || slices.Contains(voters, s.set.Self()) || len(voters) >= placement.TolerantVoters || !s.uniform(v)
	return m
}

// Class returns the durability class of a data group, from the cached state of the system group. It
// never blocks.
func (s *Service) Class(group uint64) placement.Class {
	if group == groups.System {
		return placement.Durable
	}
	return s.view.Load().rule(group).Class()
}

// Placed reports whether the planner decides where the leaders are.
func (s *Service) Placed() bool { return s.placed.Load() }

// Arriving reports whether a group is being founded, or this node is receiving a replica of it. The
// node's readiness does not depend on such a group.
func (s *Service) Arriving(group uint64) bool {
	v := s.view.Load()
	m := v.moveOf(group)
	notYetFounded := v.Founded > 0 && group > v.Founded
	movesHere := m != nil && m.To == s.set.Self() && m.Kind != placement.Leader && group != groups.System
	return v.founds(group) || notYetFounded || movesHere
}

// Drained returns api.ErrDrained if this node is draining and has no replicas left.
func (s *Service) Drained() error {
	if s.drained.Load() {
		return api.ErrDrained
	}
	return nil
}

// Draining reports whether a member is being drained, or has been.
func (s *Service) Draining(node uint64) bool { return s.read().Nodes[node].Draining }

// closeClients closes a drained node's clients.
func (s *Service) closeClients(ctx context.Context, v *view) error {
	self := s.set.Self()
	drained := v.Nodes[self].Draining && !s.holds(self)
	if s.drained.Swap(drained) != drained && drained {
		s.log.Info("this node is drained, and closes its clients", "clients", s.clients.Open())
	}
	if drained {
		s.clients.Evict(ctx, api.ErrDrained.Error())
	}
	return task.AgainIf(drained)
}
