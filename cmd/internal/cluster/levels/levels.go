package levels

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

// levelInterval is the interval between checks whether the feature level can be raised.
const levelInterval = time.Second

// downgradeWindow is how long nodes can be downgraded after the last one was upgraded.
const downgradeWindow = 24 * time.Hour

// Options configure New.
type Options struct {
	Groups    *groups.Set
	Dir       *datadir.Dir
	Logger    *slog.Logger
	Reads     uint64 // the feature level that this node reads
	ClusterID func() string
	// Formed reports whether the cluster has its id, its first vhost and its first user.
	Formed func() bool
}

// Service raises the cluster's feature level once all nodes and standbys read a higher one.
type Service struct {
	o      Options
	groups *groups.Set
	log    *slog.Logger
	heldBy string // the reader that limits the level, as last logged
}

// New returns a Service, which raises nothing until its Task runs.
func New(o Options) *Service { return &Service{o: o, groups: o.Groups, log: o.Logger} }

// Reads returns the feature level that this node reads.
func (s *Service) Reads() uint64 { return s.o.Reads }

// Task returns the task that raises the feature level.
func (s *Service) Task() task.Task {
	return task.Task{Name: "feature level", Interval: levelInterval, On: s.groups.Changes(), Step: s.step}
}

// readers returns the members, and the standbys with retained log, each with its reported feature
// level or 0.
func (s *Service) readers() (members, standbys []api.Reads) {
	told := s.groups.Addresses()
	for _, id := range s.groups.Members() {
		r := api.Reads{Name: fmt.Sprintf("node %d", id)}
		if i := slices.IndexFunc(told, func(a core.NodeAddress) bool { return a.Node == id }); i >= 0 {
			r.Level = told[i].Level
		}
		members = append(members, r)
	}
	for _, h := range s.groups.Node().Holds() {
		if h.Holding && !wire.IsBackup(h.Name) {
			standbys = append(standbys, api.Reads{Name: h.Name, Level: h.Level})
		}
	}
	return members, standbys
}

// lowest returns the feature level that this node and all members and standbys support, and the one
// that limits it, if any.
func (s *Service) lowest(readers []api.Reads) (level uint64, by string) {
	level = s.o.Reads
	assumed := s.assumed()
	for _, r := range readers {
		if reads := max(r.Level, assumed); reads < level {
			level, by = reads, r.Name
		}
	}
	return level, by
}

// assumed returns the feature level that a member or standby must support to take part at all. A lower
// report is outdated, and so is a missing one: its sender is down, and must not hold the others back.
func (s *Service) assumed() uint64 { return max(feature.Floor, s.groups.Level(groups.System)) }

// MembersLevel returns the feature level that all members support.
func (s *Service) MembersLevel() uint64 {
	members, _ := s.readers()
	level, _ := s.lowest(members)
	return level
}

// raisable returns the feature level that all members and standbys support, and the one that limits
// it, if any.
func (s *Service) raisable() (level uint64, by string) {
	members, standbys := s.readers()
	return s.lowest(slices.Concat(members, standbys))
}

// Readable returns an error if a member of this standby cannot read an entry of the primary.
// Members that never ran are ignored.
func (s *Service) Readable(data []byte) error {
	level, members := s.o.Reads, s.groups.Members()
	for _, a := range s.groups.Addresses() {
		if slices.Contains(members, a.Node) {
			level = min(level, max(a.Level, feature.Floor))
		}
	}
	return entry.Readable(data, level)
}

// step raises the feature level whenever that is due, until all groups are at the highest level
// that this node supports. It returns an error if the data directory cannot record the level.
func (s *Service) step(context.Context) error {
	if !s.groups.IsStandby() && !s.groups.Fenced() {
		s.raise(s.wanted())
	}
	if err := s.o.Dir.RaiseLevel(s.written()); err != nil {
		return err
	}
	return task.AgainIf(slices.ContainsFunc(s.groups.All(), func(g uint64) bool { return s.groups.Level(g) < s.o.Reads }))
}

// wanted returns the feature level that the groups should have now. The data groups follow the system group.
func (s *Service) wanted() uint64 {
	now := s.groups.Level(groups.System)
	if !s.o.Formed() {
		return now
	}
	level, by := s.raisable()
	if by != s.heldBy && by != "" {
		s.log.Info("the feature level is limited by a node or standby that has not reported a newer one",
			"all_read", level, "this_node_reads", s.o.Reads, "held_by", by)
	}
	s.heldBy = by
	if s.due(level) {
		return level
	}
	return now
}

// due reports whether the cluster's feature level should be raised to level now, which is so from the
// scheduled time on. The system group's leader schedules that time here.
func (s *Service) due(level uint64) bool {
	now := s.assumed()
	var next core.Rise
	if level > now {
		next = core.Rise{Level: level, From: s.groups.Now(groups.System).Add(downgradeWindow).UnixMilli()}
	}
	noted := s.rise()
	if noted.Level == next.Level {
		return level > now && s.groups.Now(groups.System).UnixMilli() >= noted.From
	}
	if g := s.groups.System().Raft(); g.Status().Leader == s.groups.Self() {
		if next.Level > 0 {
			s.log.Info("the feature level will be raised later: until then every node can be downgraded",
				"from", now, "to", level, "in", downgradeWindow)
		}
		if err := g.Control(entry.Append(nil, next.Command(s.o.ClusterID()))); err != nil {
			s.log.Debug("proposal refused", "group", groups.System, "error", err)
		}
	}
	return false
}

// rise returns the scheduled rise of the feature level.
func (s *Service) rise() (r core.Rise) {
	s.groups.View(groups.System, func(m *core.View) {
		r = m.Rise()
		if r.From != 0 { // FinishUpgrade schedules no time
			r.From = max(r.From, postponed(m))
		}
	})
	return r
}

// raise raises the groups that this node leads. Their first rise comes with a registration.
func (s *Service) raise(level uint64) {
	for _, r := range s.groups.Locals() {
		g, from := r.ID, s.groups.Level(r.ID)
		if !s.groups.Leads(g) || !s.groups.Registered(g) || from >= level {
			continue
		}
		if g == groups.System { // a data group also follows it when it is new, which is no upgrade
			s.log.Info("raising the feature level, which every node supports", "from", from, "to", level)
		}
		if err := s.groups.Propose(g, entry.Append(nil, &entry.LevelRaise{Level: uint8(level)})); err != nil {
			s.log.Debug("proposal refused", "group", g, "error", err)
		}
	}
}

// written returns the feature level that may be needed to read this node's data.
func (s *Service) written() (level uint64) {
	for _, g := range s.groups.All() {
		level = max(level, s.groups.Level(g))
	}
	return level
}

// Status returns the feature levels for the API.
func (s *Service) Status() api.LinkLevel {
	out := api.LinkLevel{Now: s.groups.Level(groups.System), Reads: s.o.Reads, Members: s.MembersLevel()}
	_, out.HeldBy = s.raisable()
	return out
}
