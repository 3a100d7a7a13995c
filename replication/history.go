package replication

import (
	"encoding/json"
	"errors"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/log"
)

// The history window keeps earlier states and the log after them, so that a search can replay the
// past. A segment that nothing else needs is truncated as usual, so Raft and standbys do not see
// the window. Only the removal of its file is postponed. Such a segment is called retired.

const (
	historyFile      = "window.json"
	historyFileBytes = 128 << 20
	// historyPause is the least time between two saved states, which bounds their cost under heavy
	// load. It grows by as much for each historyPauseSegments in the record, which is then rewritten.
	historyPause         = 2 * time.Second
	historyPauseSegments = 1024
)

// HistoryOptions configure the history window. It is off if Age or Bytes is 0, and needs
// Options.Image otherwise.
type HistoryOptions struct {
	Dir      string // for the saved states
	StoreDir string // the live store, with which the saved states share files
	Age      time.Duration
	Bytes    int64 // the limit of the disk space that the window adds, or HistorySpareDisk
	// Limits returns the current values that replace Age and Bytes. May be nil.
	Limits func() (age time.Duration, bytes int64)
	// Spare returns the free disk space above the disk alarm. May be nil.
	Spare func() int64
	// Borrowed is called with the window's size. Spare should count that space as free. May be nil.
	Borrowed func(bytes int64)
}

type retiredSegment struct {
	ID      uint64      `json:"id"`
	Since   time.Time   `json:"since"`
	Segment log.Retired `json:"segment"`
	bytes   int64       // the file's size
}

// historyRecord is the content of historyFile. Both lists have the oldest first.
type historyRecord struct {
	Cluster string           `json:"cluster"`
	States  []savedState     `json:"states"`
	Retired []retiredSegment `json:"retired"`
	Cut     HistoryCause     `json:"cut,omitempty"` // why the oldest part was last removed
}

// history is a node's history window. The keeper extends it, and watch shortens it.
type history struct {
	HistoryOptions
	n       *Node
	limit   atomic.Pointer[historyLimit]
	extents atomic.Pointer[map[uint64]HistoryExtent]

	mu longlock.Mutex // guards the fields from historyRecord to stateBytes, and the removal of files
	historyRecord
	readers      int
	changed      bool                 // the record differs from the file
	files        map[string]stateFile // by name for a table, and otherwise by path
	segmentBytes int64
	stateBytes   int64

	// These belong to the keeper.
	reviewed      time.Duration
	savedAt       time.Time
	written       uint64 // bytes that the log had written at savedAt
	writtenBefore uint64 // savedState.Written at the node's start
}

func (h *history) path(name string) string { return h.n.opts.FS.PathJoin(h.Dir, name) }

// age returns the distance of a time from now, also if the clock was set back.
func (h *history) age(t time.Time) time.Duration { return h.n.opts.Wall().Sub(t).Abs() }

// init prepares an empty window.
func (h *history) init(n *Node) {
	h.n = n
	h.HistoryOptions = n.opts.History
	h.files = map[string]stateFile{}
	h.limit.Store(&historyLimit{cause: HistoryOff})
}

// readRecord reads historyFile, and returns the retired segments for opening the log.
func (h *history) readRecord() []log.Retired {
	if h.Dir == "" {
		return nil
	}
	if record, ok := readHistoryRecord(h.n.opts.FS, h.Dir); ok && record.Cluster == h.n.opts.ClusterID() {
		h.historyRecord = record // otherwise the window starts anew
	}
	return h.segments()
}

// readHistoryRecord reads historyFile in a directory, and reports whether that file is intact.
func readHistoryRecord(disk vfs.FS, dir string) (record historyRecord, ok bool) {
	text, err := durable.Read(disk, disk.PathJoin(dir, historyFile), historyFileBytes)
	if err != nil || json.Unmarshal(text, &record) != nil {
		return historyRecord{}, false
	}
	return record, true
}

// HistorySegments returns the retired segments of a stopped node's history window, for
// log.Options.Retired. dir is HistoryOptions.Dir.
func HistorySegments(disk vfs.FS, dir string) []log.Retired {
	record, _ := readHistoryRecord(disk, dir)
	return record.segments()
}

func (r *historyRecord) segments() (list []log.Retired) {
	for _, s := range r.Retired {
		list = append(list, s.Segment)
	}
	return list
}

// load compares the record with the opened log and with the files in Dir. It deletes the files that
// belong to no listed state.
func (h *history) load() error {
	h.savedAt = h.n.opts.Wall()
	if h.Dir == "" {
		return nil
	}
	defer h.readLimit()
	names, err := h.n.opts.FS.List(h.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	h.States = slices.DeleteFunc(h.States, func(s savedState) bool { return !slices.Contains(names, s.name()) })
	for _, name := range names {
		isState := slices.ContainsFunc(h.States, func(s savedState) bool { return s.name() == name })
		if name != historyFile && name != HistoryIndexDir && !isState {
			err = errors.Join(err, h.n.opts.FS.RemoveAll(h.path(name)))
		}
	}
	for _, s := range h.States {
		h.savedAt = s.Made
		h.writtenBefore = s.Written
		h.count(s, 1)
	}
	listed := map[uint64]retiredSegment{}
	for _, r := range h.Retired {
		listed[r.ID] = r
	}
	h.Retired = nil
	for _, s := range h.n.log.Segments() {
		r, ok := listed[s.ID]
		if !ok || !h.n.truncated(s) {
			break
		}
		h.add(s.ID, r.Since)
	}
	h.measure()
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
// one that is not yet retired. It returns false if the window is empty, and is off or the log
// needs the file at once. The caller must then drop the segment.
func (h *history) retire(s log.SegmentInfo) bool {
	h.mu.Lock()
	limit := h.limit.Load()
	keeps := (limit.age > 0 && h.n.full.Load() == nil) || len(h.Retired) > 0
	if !keeps {
		h.Cut = limit.cause
	}
	h.mu.Unlock()
	if keeps {
		h.add(s.ID, h.n.opts.Wall())
	}
	return keeps
}

// add appends a segment to the window.
func (h *history) add(id uint64, since time.Time) {
	segment, err := h.n.log.Retire(id)
	h.n.warn("a log segment of the message history keeps its unused space", err)
	r := retiredSegment{id, since, segment, h.n.log.FileBytes(id)}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.Retired = append(h.Retired, r)
	h.segmentBytes += r.bytes
	h.changed = true
	h.publish()
}

// lastRetired returns the id of the newest retired segment, or 0.
func (h *history) lastRetired() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.Retired) == 0 {
		return 0
	}
	return h.Retired[len(h.Retired)-1].ID
}

// advance moves the window. written is the number of bytes that the log has written.
func (h *history) advance(written uint64) {
	if h.Dir == "" {
		return
	}
	if h.n.opts.Disk.Read().Quota { // it may be new, and then the disk is full already
		h.readLimit()
	}
	h.trim()
	h.mu.Lock()
	pause := historyPause * time.Duration(1+len(h.Retired)/historyPauseSegments)
	h.mu.Unlock()
	if h.n.mono()-h.reviewed < pause || h.n.full.Load() != nil {
		return
	}
	h.reviewed = h.n.mono()
	if h.due(written) {
		h.n.warn("cannot save a state for the message history", h.saveState(written))
	}
	h.n.warn("cannot save the extent of the message history", h.saveRecord())
}

// saveRecord writes historyFile if it is out of date. After an error, the next call tries again.
func (h *history) saveRecord() error {
	h.mu.Lock()
	if !h.changed {
		h.mu.Unlock()
		return nil
	}
	h.changed = false
	record := historyRecord{States: slices.Clone(h.States), Retired: slices.Clone(h.Retired), Cut: h.Cut}
	h.mu.Unlock()
	err := h.writeRecord(record)
	if err != nil {
		h.mu.Lock()
		h.changed = true
		h.mu.Unlock()
	}
	return err
}

func (h *history) writeRecord(record historyRecord) error {
	record.Cluster = h.n.opts.ClusterID()
	text, err := json.Marshal(record)
	if err := errors.Join(err, durable.MakeDir(h.n.opts.FS, h.Dir, 0o700)); err != nil {
		return err
	}
	return durable.Replace(h.n.opts.FS, h.path(historyFile), text)
}
