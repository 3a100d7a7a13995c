package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/log"
)

// A group of the memory class acknowledges entries when they are written, and syncs them later. A
// crash of the process loses none of them, but a restart of the host or a new mount may. So the node
// first records the group and Options.Boot in a file.

const (
	// memorySyncDelay leaves half of the memory class's 100 ms for the sync itself.
	memorySyncDelay = 50 * time.Millisecond
	// relaxedSyncDelay is longer, because relaxed entries promise nothing, and each sync wears a flash disk.
	relaxedSyncDelay = 95 * time.Millisecond
	// unsyncedFile is in the log's directory. Its first line is the boot, and each further line has a
	// group and its mark.
	unsyncedFile     = "unsynced"
	unsyncedBytesMax = 1 << 20
)

// syncMark is a group's durability state, as recorded in unsyncedFile.
type syncMark int

const (
	markSynced   syncMark = iota // every acknowledged entry is on disk
	markUnsynced                 // entries may be unsynced during this boot
	markDoubtful                 // acknowledged entries may have been lost: see doubt
	markLost                     // votes may have been lost too: see amnesia
)

// everyGroup stands for all groups in unsyncedFile, until a start has named them.
const everyGroup = math.MaxUint64

// MarkLost durably records that a stopped node's replicas of the groups, or of all groups if none is
// given, may have lost entries and votes. dir is Options.Dir. The caller may then shorten or remove
// their logs and states. After the start they found no group, and catch up before they vote.
func MarkLost(fs vfs.FS, dir string, groups ...uint64) error {
	if len(groups) == 0 {
		groups = []uint64{everyGroup}
	}
	m := syncMarks{opts: &Options{FS: fs, Dir: dir, Groups: []uint64{everyGroup}}, groups: map[uint64]syncMark{}}
	if err := errors.Join(durable.MakeDir(fs, dir, 0o755), m.load()); err != nil {
		return err
	}
	return m.edit(func(marks map[uint64]syncMark) {
		for _, group := range groups {
			marks[group] = markLost
		}
	})
}

// syncMarks holds the contents of unsyncedFile. Safe from any goroutine.
type syncMarks struct {
	opts *Options
	any  atomic.Bool // a group has had the memory or confirmed class in this process

	memorySync, relaxedSync atomic.Bool // a sync is scheduled after the delay of that name

	mu     sync.Mutex
	groups map[uint64]syncMark
}

func (m *syncMarks) path() string { return m.opts.FS.PathJoin(m.opts.Dir, unsyncedFile) }

func (m *syncMarks) load() error {
	repaired, err := durable.Restore(m.opts.FS, m.path(), unsyncedBytesMax, true)
	if err != nil {
		return fmt.Errorf("check %s: %w", m.path(), err)
	}
	if repaired {
		m.opts.Damage.Fixed(m.path(), errors.New("it differed from its second copy"))
	}
	text, err := durable.Read(m.opts.FS, m.path(), unsyncedBytesMax)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", m.path(), err)
	}
	boot, rest, complete := strings.Cut(string(text), "\n")
	allLost := !complete // a damaged file may have had any mark
	for line := range strings.Lines(rest) {
		var group uint64
		var mark syncMark
		if _, err := fmt.Sscan(line, &group, &mark); err != nil || group == everyGroup || mark < markUnsynced || mark > markLost {
			allLost = true
			continue
		}
		if mark == markUnsynced && (boot == "" || boot != m.opts.Boot) {
			mark = markDoubtful
		}
		m.groups[group] = mark
	}
	if allLost {
		for _, group := range m.opts.Groups {
			m.groups[group] = markLost
		}
	}
	return nil
}

func (m *syncMarks) of(group uint64) syncMark {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.groups[group]
}

// edit changes the marks, and returns when they are on disk.
func (m *syncMarks) edit(change func(map[uint64]syncMark)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := maps.Clone(m.groups)
	change(next)
	maps.DeleteFunc(next, func(_ uint64, mark syncMark) bool { return mark == markSynced })
	if maps.Equal(next, m.groups) {
		return nil
	}
	text := []byte(m.opts.Boot + "\n")
	for _, group := range slices.Sorted(maps.Keys(next)) {
		text = fmt.Appendln(text, group, next[group])
	}
	if err := durable.ReplaceWithCopy(m.opts.FS, m.path(), text); err != nil {
		return err
	}
	m.groups = next
	return nil
}

// close removes the marks of unsynced groups. The caller must have closed the log, which syncs it.
func (m *syncMarks) close() error {
	return m.edit(func(marks map[uint64]syncMark) {
		maps.DeleteFunc(marks, func(_ uint64, mark syncMark) bool { return mark == markUnsynced })
	})
}

// syncSoon schedules a sync of the log, unless one is scheduled.
func (n *Node) syncSoon(memoryClass bool) {
	scheduled, delay := &n.marks.relaxedSync, relaxedSyncDelay
	if memoryClass {
		scheduled, delay = &n.marks.memorySync, memorySyncDelay
	}
	if n.log != nil && scheduled.CompareAndSwap(false, true) {
		time.AfterFunc(delay, func() {
			defer panics.Recover(n.logger, panics.Task, nil)
			scheduled.Store(false)
			_ = n.log.Sync() // the log reports its own failures
		})
	}
}

// SyncLog returns when every applied entry is on disk. A checkpoint must wait for that, because it
// refers to bodies in the log. It returns at once unless a group has the memory or confirmed class.
func (n *Node) SyncLog() error {
	if !n.marks.any.Load() || n.log == nil {
		return nil
	}
	if err := n.log.Sync(); !errors.Is(err, log.ErrClosed) {
		return err
	}
	return nil
}

// syncForReader returns when the applied entries would survive a loss of power. A standby or backup
// must get only such entries, or it would keep one that the group later loses. Syncing this one
// voter is enough, because the group continues from the longest log. Safe from any goroutine.
func (g *Group) syncForReader() error {
	if !g.env.marks.any.Load() || g.env.marks.of(g.id) != markUnsynced {
		return nil
	}
	return g.env.syncLog()
}

// syncing is a group's durability class on this node.
type syncing struct {
	// unsynced is set while entries may be acknowledged before their sync.
	//
	// Invariant: it is set only while recorded is markUnsynced and recording is clear. A restart
	// after a loss of power therefore knows that acknowledged entries may be missing.
	unsynced bool
	memory   bool // unsynced applies to all entries, and not only to relaxed ones
	// recorded is the group's mark in unsyncedFile. The log is synced before each change of the mark.
	recorded  syncMark
	recording bool // unsyncedFile is being updated
}

// tickSyncing updates the group's mark on disk and its way of syncing when its durability class
// changes. A standby always syncs, because its primary relies on that.
func (g *Group) tickSyncing() {
	s, want := &g.syncing, markSynced
	memory := g.env.opts.Memory
	primary := !g.system() && !g.standby && !g.remote()
	s.memory = primary && !g.last.relaxes && memory != nil && memory(g.id)
	switch {
	case g.amnesia != nil:
		want = markLost
	// A replica keeps its doubtful mark until a leader has had the chance to report the possible loss,
	// because no node would remember the doubt after another crash.
	case g.doubt != nil, s.recorded == markDoubtful && !g.remote() && g.loss.pending():
		want = markDoubtful
	case s.memory, primary && g.last.relaxes:
		want = markUnsynced
		g.env.marks.any.Store(true)
	}
	s.unsynced = want == markUnsynced && s.recorded == want && !s.recording
	if want == s.recorded || s.recording {
		return
	}
	s.recording = true
	record := func(context.Context) {
		err := g.env.marks.edit(func(marks map[uint64]syncMark) { marks[g.id] = want })
		g.in.put(event{kind: eventCall, call: func(g *Group) {
			if s.recording = false; err == nil {
				s.recorded = want
			} else if g.ticks%100 == 0 {
				g.logger.Warn("cannot record the durability class: every entry is synced", "error", err)
			}
		}})
	}
	g.log.Append(log.Write{Sync: true}, func() {
		g.in.put(event{kind: eventCall, call: func(g *Group) { g.env.spawn(record) }})
	})
}
