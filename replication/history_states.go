package replication

import (
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

const (
	// A state is saved whenever 1/historyAgeParts of the window's age has passed, or the log has
	// grown by a segment or by 1/historySizeParts of the window's size.
	historyAgeParts  = 8
	historySizeParts = 4
	historyStatesMax = 256
	// historyStepMax limits that part of the age, because removed content stays for so much longer than the window.
	historyStepMax = 15 * time.Minute
	// historyStatesMin is the number of states that are kept whatever their size, unless the window
	// is over its limit.
	historyStatesMin = historyAgeParts + 2
)

// savedState describes a copy of the store.
type savedState struct {
	Number   uint64            `json:"number"`
	Made     time.Time         `json:"made"`
	IndexMin map[uint64]uint64 `json:"index_min"` // by group: a lower bound of the copy's applied index
	Written  uint64            `json:"written"`   // bytes that the log had written, counted across restarts
}

func (s savedState) name() string { return strconv.FormatUint(s.Number, 10) }

// stateFile is a file of the saved states. They share Pebble's tables through hard links.
type stateFile struct {
	bytes int64
	links int
}

// due reports whether a state should be saved. written is the number of bytes that the log has
// written.
func (h *history) due(written uint64) bool {
	limit := h.limit.Load()
	if limit.bytes <= 0 {
		return false
	}
	segment := h.n.opts.SegmentBytes
	step := min(segment, max(limit.bytes, segment)/historySizeParts)
	if written-h.written >= uint64(step) || h.age(h.savedAt) >= limit.step() {
		return true
	}
	return written != h.written && slices.ContainsFunc(h.n.replicas(), func(g *Group) bool {
		_, replayable := h.n.HistoryReach(g.id) // false after a snapshot or an upgrade, until a state is saved
		return !replayable
	})
}

func (h *history) saveState(written uint64) error {
	h.savedAt = h.n.opts.Wall()
	h.written = written
	s := savedState{Number: nonce(), Made: h.savedAt, IndexMin: map[uint64]uint64{}, Written: h.writtenBefore + written}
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
	h.count(s, 1)
	h.measure()
	return nil
}

// count adds a state's files to h.files, or removes them if links is -1. mu is held.
func (h *history) count(s savedState, links int) {
	disk := h.n.opts.FS
	names, _ := disk.List(h.path(s.name())) // the error is left for a search of that state to report
	for _, name := range names {
		path := disk.PathJoin(h.path(s.name()), name)
		key := path
		if ext := filepath.Ext(name); ext == ".sst" || ext == ".blob" {
			key = name
		}
		f := h.files[key]
		if f.links == 0 {
			if info, err := disk.Stat(path); err == nil {
				f.bytes = info.Size()
			}
		}
		f.links += links
		h.files[key] = f
		if f.links <= 0 {
			delete(h.files, key)
		}
	}
}

// measure sets stateBytes to the disk space that only the saved states use. A table does not count
// while the live store has it. mu is held.
func (h *history) measure() {
	h.stateBytes = 0
	for _, f := range h.files {
		h.stateBytes += f.bytes
	}
	if len(h.files) > 0 {
		live, _ := h.n.opts.FS.List(h.StoreDir) // after an error the live store's files are counted too
		for _, name := range live {
			h.stateBytes -= h.files[name].bytes
		}
	}
	h.publish()
}

// crowded reports whether to remove a state from the middle of the window. That only lengthens some
// replays, so it is done before the states' size shortens the window. mu is held.
func (h *history) crowded(over bool) bool {
	n := len(h.States)
	return n > historyStatesMax || (n > historyStatesMin && h.stateBytes > max(h.segmentBytes, h.n.opts.SegmentBytes)/2) ||
		(over && n > 2 && h.stateBytes > h.segmentBytes)
}

// densest returns the position of the state whose removal leaves the smallest gap, in time and in
// bytes of log.
func densest(states []savedState) (at int) {
	gap := func(a, b savedState) (seconds, bytes float64) {
		return b.Made.Sub(a.Made).Abs().Seconds(), math.Abs(float64(b.Written) - float64(a.Written))
	}
	allSeconds, allBytes := gap(states[0], states[len(states)-1])
	shareMin := math.Inf(1)
	for i := 1; i < len(states)-1; i++ {
		seconds, bytes := gap(states[i-1], states[i+1])
		if share := seconds/(allSeconds+1) + bytes/(allBytes+1); share < shareMin {
			shareMin = share
			at = i
		}
	}
	return at
}

// dropState removes a saved state. mu is held.
func (h *history) dropState(i int) error {
	s := h.States[i]
	h.States = slices.Delete(h.States, i, i+1)
	h.changed = true
	h.count(s, -1)
	h.measure()
	return h.n.opts.FS.RemoveAll(h.path(s.name()))
}
