package relocate

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
)

// The intervals at which a node looks for moves to drive: while some vhost moves, and otherwise.
const (
	busyInterval = 100 * time.Millisecond
	idleInterval = time.Second
)

// Options connect a Service to its node.
type Options struct {
	Groups *groups.Set
	Logger *slog.Logger
	// ReadOnly returns an error on a standby and on a fenced cluster.
	ReadOnly  func() error
	ClusterID func() string
	// MayLoseEntries reports whether a group is of the memory class.
	MayLoseEntries func(group uint64) bool
	// Blocked returns the alarm that blocks a group's publishers, or "".
	Blocked func(group uint64) string
	// StandbyPosition is gate.Gate.Position.
	StandbyPosition func(standby string, group uint64) uint64
	// Readers returns the last entry of a group that each standby and backup has.
	Readers func(ctx context.Context, group uint64) (map[string]uint64, error)
}

// Service is a node's part in the moves of vhosts.
type Service struct {
	o   Options
	set *groups.Set
	log *slog.Logger
}

// New returns a Service.
func New(o Options) *Service { return &Service{o: o, set: o.Groups, log: o.Logger} }

// Run drives the moves while this node leads the system group, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var running sync.Map
	start := func(key string, work func()) {
		if _, begun := running.LoadOrStore(key, true); !begun {
			all.Go(func() {
				defer running.Delete(key)
				defer panics.Recover(s.log, panics.Task, nil)
				work()
			})
		}
	}
	var moving movingVhosts
	var swept time.Time
	for pause(ctx, moving.interval()) == nil {
		s.set.TryView(groups.System, moving.refresh)
		if !s.drives() {
			continue
		}
		for _, id := range moving.ids {
			start(id, func() { s.drive(ctx, id) })
		}
		if time.Since(swept) >= sweepInterval {
			swept = time.Now()
			start("", func() { s.sweep(ctx) })
		}
	}
}

func (s *Service) drives() bool {
	return s.set.Leads(groups.System) && s.o.ReadOnly() == nil && s.set.Level(groups.System) >= entry.LevelReports
}

// movingVhosts caches the ids of the vhosts whose moves have not ended.
type movingVhosts struct {
	version uint64
	ids     []string
}

func (x *movingVhosts) refresh(m *core.Machine) {
	if x.version == m.VhostsVersion() {
		return
	}
	*x = movingVhosts{version: m.VhostsVersion()}
	for _, v := range m.RegisteredVhosts() {
		if v.Relocation.Moving {
			x.ids = append(x.ids, v.ID)
		}
	}
}

func (x *movingVhosts) interval() time.Duration {
	if len(x.ids) > 0 {
		return busyInterval
	}
	return idleInterval
}
