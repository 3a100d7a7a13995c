package relocate

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/drain"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/internal/task"
)

// driveInterval is the shortest time between two searches for moves, and between two attempts to
// drive one.
const driveInterval = 100 * time.Millisecond

// Options connect a Service to its node.
type Options struct {
	Groups    *groups.Set
	Drain     *drain.Service
	Logger    *slog.Logger
	ClusterID func() string
	// MayLoseEntries reports whether a group is of the memory or the confirmed class.
	MayLoseEntries func(group uint64) bool
	// Blocked returns the alarm that blocks a group's publishers, or "".
	Blocked func(group uint64) string
	// Disk is the account of this node's disk. nil is an unlimited disk.
	Disk *diskspace.Account
	// StandbyPosition is gate.Gate.Position.
	StandbyPosition func(standby string, group uint64) uint64
	// Readers returns the last entry of a group that each standby and backup has.
	Readers func(ctx context.Context, group uint64) (map[string]uint64, error)
}

// Service does one node's share of moving vhosts between groups.
type Service struct {
	o   Options
	set *groups.Set
	log *slog.Logger

	whole sync.Map // the entry.CopyKey of each fragmented copy that checkFragments has found complete
}

// New returns a Service, and registers its handler for the other nodes.
func New(o Options) *Service {
	storedQuery.Serve(o.Groups, readStored)
	return &Service{o: o, set: o.Groups, log: o.Logger}
}

// Tasks returns the tasks that drive the moves and remove leftover copies. They act only while this
// node leads the system group.
func (s *Service) Tasks() []task.Task {
	var drivers task.Workers[string]
	var moving, moved movedVhosts // each task has its own
	step := func(ctx context.Context) error {
		s.set.TryView(groups.System, moving.refresh)
		drivers.Set(ctx, s.log, moving.running, func(ctx context.Context, id string) {
			for task.Sleep(ctx, driveInterval) {
				s.drive(ctx, id)
			}
		})
		return nil
	}
	sweep := func(ctx context.Context) error {
		if !s.drives() {
			return nil
		}
		s.set.View(groups.System, moved.refresh)
		return s.sweep(ctx, moved.all)
	}
	return []task.Task{
		{Name: "vhost moves", Interval: driveInterval, On: s.set.Changes(), Step: step, Close: drivers.Wait},
		{Name: "remains of vhost moves", Interval: sweepInterval, On: s.set.Changes(), Step: sweep},
	}
}

func (s *Service) drives() bool {
	return s.set.Leads(groups.System) && s.set.ReadOnly() == nil
}

// movedVhosts caches the vhosts that have the record of a move.
type movedVhosts struct {
	version uint64
	all     []vhost
	running []string // the ids of those whose moves have not ended
}

func (x *movedVhosts) refresh(m *core.View) {
	if x.version == m.VhostsVersion() {
		return
	}
	*x = movedVhosts{version: m.VhostsVersion()}
	for _, v := range m.RelocatedVhosts() {
		if v.Relocation.Record != "" {
			x.all = append(x.all, decode(v))
		}
		if v.Relocation.Moving {
			x.running = append(x.running, v.ID)
		}
	}
}
