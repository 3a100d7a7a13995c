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
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

// levelInterval is the interval between checks whether the feature level can be raised.
const levelInterval = time.Second

// bootstrapInterval replaces levelInterval while a new cluster waits for its first feature level.
const bootstrapInterval = 25 * time.Millisecond

// downgradeWindow is how long nodes can be downgraded after the last one was upgraded.
const downgradeWindow = 24 * time.Hour

// Options configure New.
type Options struct {
	Groups    *groups.Set
	Dir       *datadir.Dir
	Logger    *slog.Logger
	Reads     uint64 // the feature level that this node reads
	ClusterID func() string
	// Met is closed when the node first sees its cluster formed.
	Met <-chan struct{}
	// Formed reports whether the cluster has its id, its first vhost and its first user.
	Formed func() bool
	// Bootstrapping reports whether the cluster is new, and its clients wait for its first feature level.
	Bootstrapping func() bool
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
	for _, r := range readers {
		if r.Level < level {
			level, by = r.Level, r.Name
		}
	}
	return level, by
}

// MembersLevel returns the feature level that all members support, or 0 while one has not reported.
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
			level = min(level, a.Level)
		}
	}
	return entry.Readable(data, level)
}

// step raises the feature level whenever that is due, until all groups are at the highest level
// that this node supports.
func (s *Service) step(ctx context.Context) error {
	select {
	case <-s.o.Met:
	case <-ctx.Done():
		return nil
	}
	if err := s.adjust(); err != nil {
		return err
	}
	if s.o.Bootstrapping() {
		return task.After(bootstrapInterval)
	}
	return task.AgainIf(slices.ContainsFunc(s.groups.All(), func(g uint64) bool { return s.groups.Level(g) < s.o.Reads }))
}

// adjust raises the feature level of the groups that this node leads when that is due. The data
// groups follow the system group. It returns an error if the data directory cannot record the
// level.
func (s *Service) adjust() error {
	err := s.o.Dir.RaiseLevel(s.written())
	if !s.o.Formed() || s.groups.IsStandby() || s.groups.Fenced() {
		return err
	}
	level, by := s.raisable()
	if !s.o.Bootstrapping() { // a new cluster's members have yet to report
		if by != s.heldBy && by != "" {
			s.log.Info("the feature level is limited by a node or standby that has not reported a newer one",
				"all_read", level, "this_node_reads", s.o.Reads, "held_by", by)
		}
		s.heldBy = by
	}
	if !s.due(level) {
		level = s.groups.Level(groups.System)
	}
	s.raise(level)
	return err
}

// Unraised reports whether the cluster is new and has no feature level yet. A cluster created by
// 0.1.0 does not count.
func (s *Service) Unraised() bool {
	id := s.o.Dir.Identity()
	return id.Made != "" && !id.Joined && slices.ContainsFunc(s.groups.All(), func(g uint64) bool {
		return s.groups.Known(g) && s.groups.Level(g) == 0
	})
}

// due reports whether the cluster's feature level should be raised to level now: at once in a new
// cluster, and otherwise at the scheduled time. The system group's leader schedules that time here.
func (s *Service) due(level uint64) bool {
	now := s.groups.Level(groups.System)
	if now == 0 && s.Unraised() {
		return true
	}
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

// Of implements session.Options.Level. Each connection calls it, so the costly reason is left
// out once the group has the newest level.
func (s *Service) Of(group uint64) (level uint64, held string) {
	if level = s.groups.Level(group); level < s.o.Reads {
		held = s.levelHeld()
	}
	return level, held
}

// levelHeld returns why the feature level is not about to be raised, or "".
func (s *Service) levelHeld() string {
	if _, by := s.raisable(); by != "" {
		return by + " runs an older version: upgrade it"
	}
	if from := time.UnixMilli(s.rise().From); from.After(s.groups.Now(groups.System)) {
		return "the cluster can be downgraded until " + from.UTC().Format(time.RFC3339) + ", or until \"understudy upgrade finish\""
	}
	return ""
}

// rise returns the scheduled rise of the feature level.
func (s *Service) rise() (r core.Rise) {
	s.groups.View(groups.System, func(m *core.Machine) {
		r = m.Rise()
		if r.From != 0 { // FinishUpgrade schedules no time
			r.From = max(r.From, postponed(m))
		}
	})
	return r
}

func (s *Service) raise(level uint64) {
	for _, r := range s.groups.Locals() {
		g := r.ID
		if !s.groups.Leads(g) || s.groups.Level(g) >= level {
			continue
		}
		from, told := s.groups.Level(g), slog.LevelInfo
		if from == 0 {
			told = slog.LevelDebug // routine for a new group
		}
		s.log.Log(context.Background(), told, "raising the feature level, which every node supports", "group", g, "from", from, "to", level)
		if err := r.Raft().Control(groups.RaiseLevel(g, level)); err != nil {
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

// Record saves the feature level of a node that stops, because a start with a new encryption key
// checks it. It does not wait for a stalled group.
func (s *Service) Record() {
	var level uint64
	s.groups.TryView(groups.System, func(m *core.Machine) { level = m.Level() })
	_ = s.o.Dir.RaiseLevel(level) // adjust tries again after the next start
}

// Status returns the feature levels for the API.
func (s *Service) Status() api.LinkLevel {
	out := api.LinkLevel{Now: s.groups.Level(groups.System), Reads: s.o.Reads, Members: s.MembersLevel()}
	_, out.HeldBy = s.raisable()
	return out
}
