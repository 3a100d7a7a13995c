package replication

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/log"
)

// The history window keeps earlier states and the log after them, so that a search can replay the
// past. A segment that nothing else needs is truncated as usual, so Raft and standbys do not see
// the window. Only the removal of its file is postponed. Such a segment is called retired.

const (
	historyFile      = "window.json"
	historyFileBytes = 16 << 20
	// A state is saved whenever 1/historyAgeParts of the window's age has passed, or the log has
	// grown by 1/historySizeParts of the window's size.
	historyAgeParts  = 8
	historySizeParts = 4
	historyStatesMax = 24
	// historyPause is the least time between two reviews of the saved states, which bounds their cost
	// under heavy load.
	historyPause = 2 * time.Second
)

// HistoryOptions configure the history window. It is off if Age or Bytes is 0, and needs
// Options.Image otherwise.
type HistoryOptions struct {
	Dir      string // for the saved states
	StoreDir string // the live store, with which the saved states share files
	Age      time.Duration
	Bytes    int64 // the limit of the disk space that the window adds
	// Spare returns the free disk space above the disk alarm. May be nil.
	Spare func() int64
}

func (o *HistoryOptions) on() bool { return o.Age > 0 && o.Bytes > 0 }

// savedState describes a copy of the store.
type savedState struct {
	Number   uint64            `json:"number"`
	Made     time.Time         `json:"made"`
	IndexMin map[uint64]uint64 `json:"index_min"` // by group: a lower bound of the copy's applied index
}

type retiredSegment struct {
	ID    uint64    `json:"id"`
	Since time.Time `json:"since"`
	info  log.SegmentInfo
}

// historyRecord is the content of historyFile. Both lists have the oldest first.
type historyRecord struct {
	Cluster string           `json:"cluster"`
	States  []savedState     `json:"states"`
	Retired []retiredSegment `json:"retired"`
}

// history is a node's history window. It belongs to the keeper's goroutine.
type history struct {
	HistoryOptions
	historyRecord
	n *Node

	mu      longlock.Mutex // guards readers, and changes of States and of the files
	readers int

	changed    bool // the record differs from the file
	reviewed   time.Duration
	short      bool // at the last review the disk was too full
	stateBytes int64
	measured   uint64 // bytes that the log had written when stateBytes was measured
	savedAt    time.Time
	written    uint64 // bytes that the log had written at savedAt
}

func (h *history) path(name string) string { return h.n.opts.FS.PathJoin(h.Dir, name) }

func (s savedState) name() string { return strconv.FormatUint(s.Number, 10) }

// load restores the lists of saved states and retired segments from historyFile when the node
// starts. It deletes the other files in Dir that belong to no listed state.
func (h *history) load(n *Node) error {
	h.n = n
	h.HistoryOptions = n.opts.History
	h.savedAt = n.opts.Wall()
	if h.Dir == "" {
		return nil
	}
	names, err := n.opts.FS.List(h.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	text, _ := durable.Read(n.opts.FS, h.path(historyFile), historyFileBytes) // without a record the window starts anew
	if json.Unmarshal(text, &h.historyRecord) != nil || h.Cluster != n.opts.ClusterID() {
		h.historyRecord = historyRecord{}
	}
	h.States = slices.DeleteFunc(h.States, func(s savedState) bool { return !slices.Contains(names, s.name()) })
	for _, name := range names {
		if name != historyFile && !slices.ContainsFunc(h.States, func(s savedState) bool { return s.name() == name }) {
			err = errors.Join(err, n.opts.FS.RemoveAll(h.path(name)))
		}
	}
	if len(h.States) > 0 {
		h.savedAt = h.States[len(h.States)-1].Made
	}
	listed := h.Retired
	h.Retired = nil
	for _, s := range n.log.Segments() {
		at := slices.IndexFunc(listed, func(r retiredSegment) bool { return r.ID == s.ID })
		if at < 0 || !n.truncated(s) {
			break
		}
		h.Retired = append(h.Retired, retiredSegment{s.ID, listed[at].Since, s})
	}
	return err
}

// truncated reports whether a segment is sealed, and all its entries have been truncated from their
// groups' logs.
func (n *Node) truncated(s log.SegmentInfo) bool {
	return s.Sealed && !slices.ContainsFunc(s.Groups, func(r log.GroupRange) bool {
		first, _ := n.log.Group(r.Group).FirstIndex() // never fails
		return r.Last >= first
	})
}

// retire keeps a truncated segment's file for the history window. The segment must be the oldest
// one that is not yet retired. It returns false if the window is off and empty, and the caller must
// then drop the segment.
func (h *history) retire(s log.SegmentInfo) bool {
	if !h.on() && len(h.Retired) == 0 {
		return false
	}
	h.Retired = append(h.Retired, retiredSegment{s.ID, h.n.opts.Wall(), s})
	h.changed = true
	return true
}

// retiredBytes returns the size of the retired segments' records, and of their files.
func (h *history) retiredBytes() (records, files int64) {
	for _, r := range h.Retired {
		records += r.info.Bytes
		files += h.n.log.FileBytes(r.ID)
	}
	return records, files
}

// pressed reports whether the disk is too full for the window. Safe from any goroutine.
func (h *history) pressed() bool {
	return h.n.full.Load() != nil || h.n.holds.pressed() || (h.Spare != nil && h.Spare() < 2*h.n.opts.SegmentBytes)
}

// advance moves the window. written is the number of bytes that the log has written.
func (h *history) advance(written uint64) {
	if h.Dir == "" {
		return
	}
	review := h.n.mono()-h.reviewed >= historyPause
	due := review && h.due(written)
	if review {
		h.reviewed = h.n.mono()
		h.short = (due || len(h.States)+len(h.Retired) > 0) && h.pressed()
	}
	if due && !h.short {
		h.n.warn("cannot save a state for the message history", h.saveState(written))
	}
	if review && (written != h.measured || h.changed) {
		h.measured = written
		h.measure()
	}
	h.n.warn("cannot shorten the message history", h.trim())
	if review && h.changed && !h.short {
		h.n.warn("cannot save the extent of the message history", h.saveRecord())
	}
}

// due reports whether a state should be saved.
func (h *history) due(written uint64) bool {
	if !h.on() {
		return false
	}
	if written-h.written >= uint64(max(h.Bytes, h.n.opts.SegmentBytes)/historySizeParts) || h.age(h.savedAt) >= h.Age/historyAgeParts {
		return true
	}
	return written != h.written && slices.ContainsFunc(h.n.replicas(), func(g *Group) bool {
		_, replayable := h.n.HistoryReach(g.id) // false after a snapshot or an upgrade, until a state is saved
		return !replayable
	})
}

// age returns the distance of a time from now, also if the clock was set back.
func (h *history) age(t time.Time) time.Duration { return h.n.opts.Wall().Sub(t).Abs() }

func (h *history) saveState(written uint64) error {
	h.savedAt = h.n.opts.Wall()
	h.written = written
	s := savedState{Number: nonce(), Made: h.savedAt, IndexMin: map[uint64]uint64{}}
	for _, g := range h.n.replicas() {
		s.IndexMin[g.id], _ = g.machine.Durable()
	}
	if err := h.n.opts.Image(h.path(s.name())); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.States = append(h.States, s)
	h.changed = true
	return nil
}

func (h *history) saveRecord() error {
	h.changed = false
	h.Cluster = h.n.opts.ClusterID()
	text, err := json.Marshal(h.historyRecord)
	if err := errors.Join(err, durable.MakeDir(h.n.opts.FS, h.Dir, 0o700)); err != nil {
		return err
	}
	return durable.Replace(h.n.opts.FS, h.path(historyFile), text)
}

// measure sets stateBytes to the disk space that only the saved states use. The states share
// Pebble's table files through hard links, so each such file counts once, and not at all while the
// live store has it.
func (h *history) measure() {
	if h.stateBytes = 0; len(h.States) == 0 {
		return
	}
	disk := h.n.opts.FS
	counted := map[string]bool{}
	live, _ := disk.List(h.StoreDir) // after an error the live store's files are counted too
	for _, name := range live {
		counted[name] = true
	}
	for _, s := range h.States {
		names, _ := disk.List(h.path(s.name())) // the error is left for a search of that state to report
		for _, name := range names {
			if counted[name] && filepath.Ext(name) == ".sst" {
				continue
			}
			counted[name] = true
			if info, err := disk.Stat(disk.PathJoin(h.path(s.name()), name)); err == nil {
				h.stateBytes += info.Size()
			}
		}
	}
}

// trim removes the oldest segments and states until the window is within its limits. It waits for
// running searches, unless the disk is too full.
func (h *history) trim() (err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := !h.on() || h.short || h.n.full.Load() != nil
	oldest := h.Age + h.Age/historyAgeParts
	for err == nil && (all || h.readers == 0) {
		_, files := h.retiredBytes()
		over := all || files+h.stateBytes > h.Bytes
		switch {
		case len(h.Retired) > 0 && (over || h.age(h.Retired[0].Since) > oldest):
			err = h.dropSegment()
		case len(h.States) > 0 && (over || h.age(h.States[0].Made) > oldest):
			err = h.dropState(0)
		case len(h.States) > historyStatesMax:
			err = h.dropState(len(h.States) / 2)
		default:
			return nil
		}
	}
	if errors.Is(err, log.ErrNeeded) || errors.Is(err, log.ErrClosed) {
		return nil
	}
	return err
}

// dropSegment removes the oldest retired segment, and the states whose replay needs it.
func (h *history) dropSegment() (err error) {
	s := h.Retired[0].info
	if err := h.n.log.Drop(s.ID); err != nil {
		if errors.Is(err, log.ErrNeeded) && !h.n.truncated(s) {
			h.Retired = nil // the keeper must truncate the segment again
		}
		return err
	}
	h.Retired = h.Retired[1:]
	h.changed = true
	needed := func(r log.GroupRange) bool {
		index, has := h.States[0].IndexMin[r.Group]
		return has && index < r.Last
	}
	for err == nil && len(h.States) > 0 && slices.ContainsFunc(s.Groups, needed) {
		err = h.dropState(0)
	}
	return err
}

func (h *history) dropState(i int) error {
	dir := h.path(h.States[i].name())
	h.States = slices.Delete(h.States, i, i+1)
	h.changed = true
	h.measure()
	return h.n.opts.FS.RemoveAll(dir)
}
