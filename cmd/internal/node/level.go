package node

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
)

// levelLook is the time between looks whether the feature level can be raised.
const levelLook = time.Second

// levelTimeout is how long a new cluster waits for all its members to tell what they read, before it serves clients.
const levelTimeout = 3 * time.Second

// returnTime is for how long every node can go back to an older version after the last one has come to a newer.
const returnTime = 24 * time.Hour

// level is the feature level that this node reads.
func (n *Node) level() uint64 { return n.o.program().Level }

// readers are who reads this cluster's log, with the feature level that each has told, 0 for none: its members, and the standbys that it
// is kept for.
func (n *Node) readers() (members, standbys []api.Reads) {
	told := n.told()
	for _, id := range n.groups.Members() {
		r := api.Reads{Name: fmt.Sprintf("node %d", id)}
		if i := slices.IndexFunc(told, func(a core.NodeAddress) bool { return a.Node == id }); i >= 0 {
			r.Level = told[i].Level
		}
		members = append(members, r)
	}
	for _, h := range n.raft.Holds() {
		if h.Holding && !wire.IsBackup(h.Name) {
			standbys = append(standbys, api.Reads{Name: h.Name, Level: h.Level})
		}
	}
	return members, standbys
}

// lowest is the feature level that this node and all readers read, and whose word it is where that is less than this node does.
func (n *Node) lowest(readers []api.Reads) (level uint64, by string) {
	level = n.level()
	for _, r := range readers {
		if r.Level < level {
			level, by = r.Level, r.Name
		}
	}
	return level, by
}

// membersLevel is what all members of the cluster read, as they have told; 0 while one has not.
func (n *Node) membersLevel() uint64 {
	members, _ := n.readers()
	level, _ := n.lowest(members)
	return level
}

// raisable is the feature level that all who read this cluster's log can read, and who reads less than this node does.
func (n *Node) raisable() (level uint64, by string) {
	members, standbys := n.readers()
	return n.lowest(slices.Concat(members, standbys))
}

// readable says why a member of this standby that has told what it reads cannot read an entry of the source. One that has told
// nothing was never up.
func (n *Node) readable(data []byte) error {
	level, members := n.level(), n.groups.Members()
	for _, a := range n.told() {
		if slices.Contains(members, a.Node) {
			level = min(level, a.Level)
		}
	}
	return entry.Readable(data, level)
}

// raiseLevels raises the feature level of the groups that this node leads, as soon as it may be: the data groups follow the system group.
func (n *Node) raiseLevels(ctx context.Context) {
	select {
	case <-n.met:
	case <-ctx.Done():
		return
	}
	held := ""
	for {
		pause := levelLook
		if n.bootstrapping.Load() {
			pause = formInterval
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		if err := n.dir.RaiseLevel(n.written()); err != nil {
			n.log.Debug("the data folder does not say its feature level", "error", err)
		}
		if !n.formed.Load() || n.groups.IsStandby() || n.groups.Fenced() {
			continue
		}
		level, by := n.raisable()
		if !n.bootstrapping.Load() { // its members have yet to tell
			if by != held && by != "" {
				n.log.Info("the feature level stays", "all_read", level, "this_node_reads", n.level(), "held_by", by)
			}
			held = by
		}
		if !n.due(level) {
			level = n.groups.Level(groups.System)
		}
		n.raise(level)
	}
}

// unraised says whether the cluster is new and has no feature level yet; one of 0.1.0 that has not come to raise its own is not meant.
func (n *Node) unraised() bool {
	id := n.dir.Identity()
	return id.Made != "" && !id.Joined && slices.ContainsFunc(n.groups.All(), func(g uint64) bool { return n.groups.Level(g) == 0 })
}

// due says whether the cluster goes to level now: a new one at once, another one when its Rise says so, of which the system group's
// leader takes note.
func (n *Node) due(level uint64) bool {
	now := n.groups.Level(groups.System)
	if now == 0 && n.unraised() {
		return true
	}
	var next core.Rise
	if level > now {
		next = core.Rise{Level: level, From: n.groups.Now(groups.System).Add(returnTime).UnixMilli()}
	}
	noted := n.rise()
	if noted.Level == next.Level {
		return level > now && n.groups.Now(groups.System).UnixMilli() >= noted.From
	}
	if g := n.groups.System().Raft(); g.Status().Leader == n.cfg.NodeID {
		if next.Level > 0 {
			n.log.Info("the feature level is raised later: until then every node can go back", "from", now, "to", level, "in", returnTime)
		}
		if err := g.Control(entry.Append(nil, next.Command(n.ClusterID()))); err != nil {
			n.log.Debug("proposal refused", "group", groups.System, "error", err)
		}
	}
	return false
}

// levelHeld says why the feature level is not about to be raised, "" where it is.
func (n *Node) levelHeld() string {
	if _, by := n.raisable(); by != "" {
		return by + " is of an older version: upgrade it"
	}
	if from := time.UnixMilli(n.rise().From); from.After(n.groups.Now(groups.System)) {
		return "the cluster can go back to an older version until " + from.UTC().Format(time.RFC3339) + ", or until \"understudy upgrade finish\""
	}
	return ""
}

// rise is what the cluster's nodes know of its next feature level.
func (n *Node) rise() (r core.Rise) {
	n.groups.View(groups.System, func(m *core.Machine) { r = m.Rise() })
	return r
}

func (n *Node) raise(level uint64) {
	for _, r := range n.groups.Locals() {
		g := r.ID
		if !n.groups.Leads(g) || n.groups.Level(g) >= level {
			continue
		}
		from, told := n.groups.Level(g), slog.LevelInfo
		if from == 0 {
			told = slog.LevelDebug // a group that is new
		}
		n.log.Log(context.Background(), told, "raising the feature level, which every node reads", "group", g, "from", from, "to", level)
		if err := r.Raft().Control(entry.Append(nil, &entry.LevelRaise{Level: uint8(level)})); err != nil {
			n.log.Debug("proposal refused", "group", g, "error", err)
		}
	}
}

// written is the feature level that may be needed to read what this node has on disk.
func (n *Node) written() (level uint64) {
	for _, g := range n.groups.All() {
		level = max(level, n.groups.Level(g))
	}
	return level
}

// levels are what the cluster reads, for people.
func (n *Node) levels() api.LinkLevel {
	l := api.LinkLevel{Now: n.groups.Level(groups.System), Reads: n.level(), Members: n.membersLevel()}
	_, l.HeldBy = n.raisable()
	return l
}
