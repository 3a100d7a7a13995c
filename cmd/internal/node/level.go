package node

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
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

// levelTimeout is how long a new cluster waits for all members to report their feature level before
// it serves clients.
const levelTimeout = 3 * time.Second

// downgradeWindow is how long nodes can be downgraded after the last one was upgraded.
const downgradeWindow = 24 * time.Hour

// leveler raises the cluster's feature level once all nodes and standbys read a higher one.
type leveler struct {
	groups                *groups.Set
	dir                   *datadir.Dir
	log                   *slog.Logger
	reads                 uint64 // the feature level that this node reads
	clusterID             func() string
	met                   <-chan struct{} // closed once the cluster has formed
	formed, bootstrapping *atomic.Bool    // point to the Node's fields of the same names
	heldBy                string          // the reader that limits the level, as last logged
}

// readers returns the members, and the standbys with retained log, each with its reported feature
// level or 0.
func (l *leveler) readers() (members, standbys []api.Reads) {
	told := reported(l.groups)
	for _, id := range l.groups.Members() {
		r := api.Reads{Name: fmt.Sprintf("node %d", id)}
		if i := slices.IndexFunc(told, func(a core.NodeAddress) bool { return a.Node == id }); i >= 0 {
			r.Level = told[i].Level
		}
		members = append(members, r)
	}
	for _, h := range l.groups.Node().Holds() {
		if h.Holding && !wire.IsBackup(h.Name) {
			standbys = append(standbys, api.Reads{Name: h.Name, Level: h.Level})
		}
	}
	return members, standbys
}

// lowest returns the feature level that this node and all members and standbys support, and the one
// that limits it, if any.
func (l *leveler) lowest(readers []api.Reads) (level uint64, by string) {
	level = l.reads
	for _, r := range readers {
		if r.Level < level {
			level, by = r.Level, r.Name
		}
	}
	return level, by
}

// MembersLevel returns the feature level that all members support, or 0 while one has not reported.
func (l *leveler) MembersLevel() uint64 {
	members, _ := l.readers()
	level, _ := l.lowest(members)
	return level
}

// raisable returns the feature level that all members and standbys support, and the one that limits
// it, if any.
func (l *leveler) raisable() (level uint64, by string) {
	members, standbys := l.readers()
	return l.lowest(slices.Concat(members, standbys))
}

// Readable returns an error if a member of this standby cannot read an entry of the primary.
// Members that never ran are ignored.
func (l *leveler) Readable(data []byte) error {
	level, members := l.reads, l.groups.Members()
	for _, a := range reported(l.groups) {
		if slices.Contains(members, a.Node) {
			level = min(level, a.Level)
		}
	}
	return entry.Readable(data, level)
}

// step raises the feature level whenever that is due, until all groups are at the highest level
// that this node supports.
func (l *leveler) step(ctx context.Context) error {
	select {
	case <-l.met:
	case <-ctx.Done():
		return nil
	}
	if err := l.adjust(); err != nil {
		return err
	}
	if l.bootstrapping.Load() {
		return task.After(formInterval)
	}
	return task.AgainIf(slices.ContainsFunc(l.groups.All(), func(g uint64) bool { return l.groups.Level(g) < l.reads }))
}

// adjust raises the feature level of the groups that this node leads when that is due. The data
// groups follow the system group. It returns an error if the data directory cannot record the
// level.
func (l *leveler) adjust() error {
	err := l.dir.RaiseLevel(l.written())
	if !l.formed.Load() || l.groups.IsStandby() || l.groups.Fenced() {
		return err
	}
	level, by := l.raisable()
	if !l.bootstrapping.Load() { // a new cluster's members have yet to report
		if by != l.heldBy && by != "" {
			l.log.Info("the feature level is limited by a node or standby that has not reported a newer one",
				"all_read", level, "this_node_reads", l.reads, "held_by", by)
		}
		l.heldBy = by
	}
	if !l.due(level) {
		level = l.groups.Level(groups.System)
	}
	l.raise(level)
	return err
}

// unraised reports whether the cluster is new and has no feature level yet. A cluster created by
// 0.1.0 does not count.
func (l *leveler) unraised() bool {
	id := l.dir.Identity()
	return id.Made != "" && !id.Joined && slices.ContainsFunc(l.groups.All(), func(g uint64) bool {
		return l.groups.Known(g) && l.groups.Level(g) == 0
	})
}

// due reports whether the cluster's feature level should be raised to level now: at once in a new
// cluster, and otherwise at the scheduled time. The system group's leader schedules that time here.
func (l *leveler) due(level uint64) bool {
	now := l.groups.Level(groups.System)
	if now == 0 && l.unraised() {
		return true
	}
	var next core.Rise
	if level > now {
		next = core.Rise{Level: level, From: l.groups.Now(groups.System).Add(downgradeWindow).UnixMilli()}
	}
	noted := l.rise()
	if noted.Level == next.Level {
		return level > now && l.groups.Now(groups.System).UnixMilli() >= noted.From
	}
	if g := l.groups.System().Raft(); g.Status().Leader == l.groups.Self() {
		if next.Level > 0 {
			l.log.Info("the feature level will be raised later: until then every node can be downgraded",
				"from", now, "to", level, "in", downgradeWindow)
		}
		if err := g.Control(entry.Append(nil, next.Command(l.clusterID()))); err != nil {
			l.log.Debug("proposal refused", "group", groups.System, "error", err)
		}
	}
	return false
}

// levelOf implements session.Options.Level. Each connection calls it, so the costly reason is left
// out once the group has the newest level.
func (l *leveler) levelOf(group uint64) (level uint64, held string) {
	if level = l.groups.Level(group); level < l.reads {
		held = l.levelHeld()
	}
	return level, held
}

// levelHeld returns why the feature level is not about to be raised, or "".
func (l *leveler) levelHeld() string {
	if _, by := l.raisable(); by != "" {
		return by + " runs an older version: upgrade it"
	}
	if from := time.UnixMilli(l.rise().From); from.After(l.groups.Now(groups.System)) {
		return "the cluster can be downgraded until " + from.UTC().Format(time.RFC3339) + ", or until \"understudy upgrade finish\""
	}
	return ""
}

// rise returns the scheduled rise of the feature level.
func (l *leveler) rise() (r core.Rise) {
	l.groups.View(groups.System, func(m *core.Machine) { r = m.Rise() })
	return r
}

func (l *leveler) raise(level uint64) {
	for _, r := range l.groups.Locals() {
		g := r.ID
		if !l.groups.Leads(g) || l.groups.Level(g) >= level {
			continue
		}
		from, told := l.groups.Level(g), slog.LevelInfo
		if from == 0 {
			told = slog.LevelDebug // routine for a new group
		}
		l.log.Log(context.Background(), told, "raising the feature level, which every node supports", "group", g, "from", from, "to", level)
		if err := r.Raft().Control(entry.Append(nil, &entry.LevelRaise{Level: uint8(level)})); err != nil {
			l.log.Debug("proposal refused", "group", g, "error", err)
		}
	}
}

// written returns the feature level that may be needed to read this node's data.
func (l *leveler) written() (level uint64) {
	for _, g := range l.groups.All() {
		level = max(level, l.groups.Level(g))
	}
	return level
}

// record saves the feature level of a node that stops, because a start with a new encryption key
// checks it. It does not wait for a stalled group.
func (l *leveler) record() {
	var level uint64
	l.groups.TryView(groups.System, func(m *core.Machine) { level = m.Level() })
	_ = l.dir.RaiseLevel(level) // adjust tries again after the next start
}

// Status returns the feature levels for the API.
func (l *leveler) Status() api.LinkLevel {
	out := api.LinkLevel{Now: l.groups.Level(groups.System), Reads: l.reads, Members: l.MembersLevel()}
	_, out.HeldBy = l.raisable()
	return out
}
