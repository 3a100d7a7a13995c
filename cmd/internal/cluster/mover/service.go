package mover

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
)

const (
	lookInterval = 200 * time.Millisecond // between looks at the system group's state
	planInterval = time.Second            // between plans while nothing changes
	stepTimeout  = 10 * time.Second       // of one attempt at a step

	// A drained node closes this share of its clients at each look, and at least one.
	clientPortions = 50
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

	// Down returns how long a member has been unreachable, or 0.
	Down func(node uint64) time.Duration
	// Disk returns the usage of this node's disk in bytes, or zeros if it is not to be limited.
	Disk func() (used, size uint64)
	// MayRetire returns the reason why a node must keep its replica, which no longer votes, or nil.
	MayRetire func(ctx context.Context, group, node uint64) error
	// ReadOnly returns an error on a standby and on a fenced cluster.
	ReadOnly func() error
	// Clients returns the number of this node's clients, and CloseClients closes up to n of them.
	Clients      func() int
	CloseClients func(n int, reason string)
}

// Service is one node's part in placement.
type Service struct {
	o   Options
	set *groups.Set
	log *slog.Logger

	view    atomic.Pointer[view]
	placed  atomic.Bool
	drained atomic.Bool
	woken   chan struct{}

	mu      sync.Mutex
	waiting map[uint64]string // by group: why the move that this node drives has not finished
	seen    []intent          // the moves at the last look
	ended   []endedMove
	reports map[uint64]report
	samples map[uint64]sample
}

// New returns a Service. Only Load and Class may be called before the Raft groups run.
func New(o Options) *Service {
	s := &Service{
		o: o, set: o.Groups, log: o.Logger, woken: make(chan struct{}, 1),
		waiting: map[uint64]string{}, samples: map[uint64]sample{},
	}
	s.view.Store(&view{})
	reportMethod.Serve(s.set.Peers(), s.ownReport)
	return s
}

// Load reads the system group's state, once the store is open.
func (s *Service) Load() { s.read() }

// Run does the background work until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var all sync.WaitGroup
	for _, work := range []func(context.Context){s.announce, s.openGroups, s.driveMoves, s.lead, s.closeClients} {
		all.Go(func() { panics.Restart(ctx, s.log, panics.Task, work) })
	}
	all.Wait()
}

func (s *Service) wake() {
	select {
	case s.woken <- struct{}{}:
	default:
	}
}

// pause waits, and reports whether ctx is still live.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// repeat calls step at each look from feature level 3 on, with a time limit.
func (s *Service) repeat(ctx context.Context, step func(context.Context, *view) error) {
	for pause(ctx, lookInterval) {
		if v := s.read(); v.level >= entry.LevelGuards && v.cluster != "" {
			once, cancel := context.WithTimeout(ctx, stepTimeout)
			err := step(once, v)
			if cancel(); err != nil {
				s.log.Debug("a step of placement has to wait", "error", err)
			}
		}
	}
}

// announce keeps this node's record equal to its settings.
func (s *Service) announce(ctx context.Context) {
	self := s.set.Self()
	s.repeat(ctx, func(ctx context.Context, v *view) error {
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
	})
}

func (s *Service) record(v *view) member {
	m := v.Nodes[s.set.Self()]
	voters := s.set.Status(groups.System).Voters
	m.Zone = s.o.Zone
	m.Weight = s.o.Weight
	m.Proxy = s.o.Proxy
	m.Active = m.Active || slices.Contains(voters, s.set.Self()) || len(voters) >= smallCluster || !s.uniform(v)
	return m
}

// Class returns the durability class of a data group, as of the last look at the system group. It
// does not wait for any group.
func (s *Service) Class(group uint64) placement.Class {
	if group == groups.System {
		return placement.Durable
	}
	return s.view.Load().rule(group).Class()
}

// Level returns the system group's feature level, as of the last look. It does not wait.
func (s *Service) Level() uint64 { return s.view.Load().level }

// Placed reports whether the planner decides where the leaders are.
func (s *Service) Placed() bool { return s.placed.Load() }

// Arriving reports whether a group is being founded, or this node is receiving a replica of it. The
// node's readiness does not depend on such a group.
func (s *Service) Arriving(group uint64) bool {
	v := s.view.Load()
	m := v.moveOf(group)
	return v.founds(group) || v.Founded > 0 && group > v.Founded ||
		m != nil && m.To == s.set.Self() && m.Kind != placement.Leader && group != groups.System
}

// ErrDrained is why a drained node takes no clients.
var ErrDrained = errors.New("node is drained: connect to another node")

// Drained returns ErrDrained if this node is draining and has no replicas left.
func (s *Service) Drained() error {
	if s.drained.Load() {
		return ErrDrained
	}
	return nil
}

// Draining reports whether a member is being drained, or has been.
func (s *Service) Draining(node uint64) bool { return s.view.Load().Nodes[node].Draining }

// closeClients closes a drained node's clients in portions, so that they do not all arrive at the
// other nodes at once.
func (s *Service) closeClients(ctx context.Context) {
	self, portion := s.set.Self(), 0
	s.repeat(ctx, func(_ context.Context, v *view) error {
		drained := v.Nodes[self].Draining && !s.holds(self)
		if s.drained.Swap(drained) != drained && drained {
			s.log.Info("this node is drained, and closes its clients", "clients", s.o.Clients())
			portion = s.o.Clients()/clientPortions + 1
		}
		if drained {
			s.o.CloseClients(portion, ErrDrained.Error())
		}
		return nil
	})
}
