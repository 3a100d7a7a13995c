package replication

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/log"
)

// The history window only borrows disk space. The disk alarm and the log retention count that space
// as free, and the window shrinks as soon as anything else fills the disk.

const (
	// HistorySpareDisk as HistoryOptions.Bytes gives the window half of the spare disk space.
	HistorySpareDisk = -1
	// With HistorySpareDisk the window may use all spare space up to historySmallBytes, and never more
	// than historyLargeBytes.
	historySmallBytes = 96 << 20
	historyLargeBytes = 1 << 40
	// historyMargin is the number of segments that the window leaves free above the disk alarm.
	historyMargin = 2
	// historyRoomy is the number of free segments from which the files of dropped ones are recycled.
	historyRoomy = 16
	// An idle node measures the saved states every historyIdleRounds seconds, because compactions
	// leave more tables to them.
	historyIdleRounds = 3
	// The extents are computed once a second, and a second later for each historySurveySegments.
	historySurveySegments = 256
)

// HistoryCause says why a history window begins where it does.
type HistoryCause string

// The causes of a history window's start.
const (
	HistoryWhole    HistoryCause = ""              // the log still has its first entry
	HistoryAge      HistoryCause = "history-hours" // the window has its full age
	HistoryBytes    HistoryCause = "history-bytes" // the window has reached its configured size
	HistoryDisk     HistoryCause = "disk"          // the disk has no more space to spare
	HistorySnapshot HistoryCause = "snapshot"      // this node's replica began there
	HistoryErased   HistoryCause = "erasure"       // an operator has erased the earlier history
	HistoryOff      HistoryCause = "off"           // the history is turned off, or was until then
)

// historyLimit is the window's limits at one time.
type historyLimit struct {
	age   time.Duration
	bytes int64
	cause HistoryCause // the reason for bytes
	room  int64        // the space that the disk can spare, including the window's own
}

// step returns the time between two saved states, and so also the time by which the window exceeds its age.
func (l *historyLimit) step() time.Duration { return min(l.age/historyAgeParts, historyStepMax) }

// limitOf returns the limits for the configured age and size, and the space that the disk can spare.
func limitOf(age time.Duration, bytes, room int64) historyLimit {
	room = max(room, 0)
	switch {
	case age <= 0 || bytes == 0:
		return historyLimit{cause: HistoryOff}
	case bytes < 0:
		return historyLimit{age, min(room, max(room/2, historySmallBytes), historyLargeBytes), HistoryDisk, room}
	case bytes > room:
		return historyLimit{age, room, HistoryDisk, room}
	}
	return historyLimit{age, bytes, HistoryBytes, room}
}

// readLimit measures the disk, and updates the window's limits.
func (h *history) readLimit() {
	age, bytes := h.Age, h.Bytes
	if h.Limits != nil {
		age, bytes = h.Limits()
	}
	room := int64(math.MaxInt64)
	if h.Spare != nil {
		room = h.Spare() - historyMargin*h.n.opts.SegmentBytes
	}
	if left := h.n.holds.bytesLeft(); left >= 0 {
		room = min(room, left)
	}
	if h.n.noSpace.Load() {
		room = 0
	}
	h.limit.Store(new(limitOf(age, bytes, room)))
}

// pressed reports whether the disk is too full even without the window. Safe from any goroutine.
func (h *history) pressed() bool {
	return h.n.full.Load() != nil || h.n.holds.pressed() || (h.Spare != nil && h.Spare() < historyMargin*h.n.opts.SegmentBytes)
}

// publish announces the window's size. mu is held.
func (h *history) publish() {
	bytes := h.segmentBytes + h.stateBytes
	h.n.holds.borrowed.Store(bytes)
	if h.Borrowed != nil {
		h.Borrowed(bytes)
	}
}

// watch keeps the window within its limits. It has its own goroutine, because on a full disk the
// keeper waits for the store, which waits for the window's space.
func (h *history) watch(ctx context.Context) {
	measured := uint64(0)
	for round := 0; h.Dir != "" && task.Tick(ctx, time.Second); round++ {
		if written := h.n.log.Stats().Bytes; written != measured || round%historyIdleRounds == 0 {
			measured = written
			h.mu.Lock()
			h.measure()
			h.mu.Unlock()
		}
		h.readLimit()
		h.trim()
		if round%(1+h.n.log.Stats().Retired/historySurveySegments) == 0 {
			h.survey()
		}
	}
}

// trim removes segments and states until the window is within its limits.
func (h *history) trim() {
	for {
		done, err := h.trimOne()
		if !errors.Is(err, log.ErrNeeded) && !errors.Is(err, log.ErrClosed) {
			h.n.warn("cannot shorten the message history", err)
		}
		if done || err != nil || h.n.ctx.Err() != nil {
			return
		}
	}
}

// trimOne removes a segment or a state, unless it is done. It waits for running searches, unless
// the disk needs the space.
func (h *history) trimOne() (done bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	used := h.segmentBytes + h.stateBytes
	if used > h.limit.Load().bytes {
		h.readLimit() // segments that were retired since the last reading count as free space now
	}
	limit := h.limit.Load()
	over := used > limit.bytes || limit.bytes == 0
	old := func(t time.Time) bool { return h.age(t) > limit.age+limit.step() }
	cause := HistoryAge
	if over {
		cause = limit.cause
	}
	switch {
	case h.readers > 0 && used < limit.room:
		return true, nil
	case h.crowded(over):
		return false, h.dropState(densest(h.States))
	case len(h.Retired) > 0 && (over || old(h.Retired[0].Since)):
		h.Cut = cause
		return false, h.dropSegment(limit.room-used > historyRoomy*h.n.opts.SegmentBytes || h.n.full.Load() != nil)
	case len(h.States) > 0 && (over || old(h.States[0].Made)):
		h.Cut = cause
		return false, h.dropState(0)
	}
	return true, nil
}

// dropSegment removes the oldest retired segment, and the states whose replay needs it. mu is held.
func (h *history) dropSegment(recycle bool) (err error) {
	s := h.Retired[0]
	drop := h.n.log.Delete
	if recycle {
		drop = h.n.log.Drop
	}
	if err := drop(s.ID); err != nil {
		if errors.Is(err, log.ErrNeeded) && !h.n.truncated(s.Segment.SegmentInfo) {
			h.Retired = nil // the keeper must truncate the segment again
			h.segmentBytes = 0
			h.publish()
		}
		return err
	}
	h.Retired = h.Retired[1:]
	h.segmentBytes -= s.bytes
	h.changed = true
	h.publish()
	needed := func(r log.GroupRange) bool {
		index, has := h.States[0].IndexMin[r.Group]
		return has && index < r.Last
	}
	for err == nil && len(h.States) > 0 && slices.ContainsFunc(s.Segment.Groups, needed) {
		err = h.dropState(0)
	}
	return err
}

// RemoveHistory frees the disk space of a stopped node's history window. dir is HistoryOptions.Dir.
func RemoveHistory(disk vfs.FS, logDir, dir string) error {
	record, ok := readHistoryRecord(disk, dir)
	if !ok {
		return nil // there is no window
	}
	err := errors.Join(log.RemoveRetired(disk, logDir, record.segments()), disk.RemoveAll(disk.PathJoin(dir, HistoryIndexDir)))
	for _, s := range record.States {
		err = errors.Join(err, disk.RemoveAll(disk.PathJoin(dir, s.name())))
	}
	if err != nil {
		return err
	}
	record.States = nil
	record.Cut = HistoryDisk
	text, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return durable.Replace(disk, disk.PathJoin(dir, historyFile), text)
}

// HistoryExtent says how far back a node can replay the log, and why no further.
type HistoryExtent struct {
	From       time.Time     // zero if Cause is HistoryWhole
	Reach      time.Duration // the age of From, and at most Age
	Cause      HistoryCause
	Age        time.Duration // the configured age, or 0 if the history is off
	Bytes      int64         // the disk space that the window of all groups uses
	LimitBytes int64         // the space that it may use at present
}

// HistoryExtent returns the extent of a group's history window. Safe from any goroutine.
func (n *Node) HistoryExtent(group uint64) HistoryExtent {
	h := &n.history
	limit := h.limit.Load()
	e := HistoryExtent{From: n.opts.Wall(), Cause: HistoryOff, Age: limit.age, Bytes: n.holds.borrowed.Load(), LimitBytes: limit.bytes}
	if limit.age == 0 {
		return e
	}
	index, replayable := n.HistoryReach(group)
	if replayable && index == 0 {
		e.From = time.Time{}
		e.Reach = limit.age
		e.Cause = HistoryWhole
		return e
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	at := slices.IndexFunc(h.States, func(s savedState) bool { return replayable && s.IndexMin[group] >= index })
	if at >= 0 {
		e.From = h.States[at].Made
	}
	e.Reach = min(h.age(e.From), limit.age)
	switch {
	case e.Reach == limit.age:
		e.Cause = HistoryAge
	case limit.bytes == 0:
		e.Cause = limit.cause
	case h.Cut != HistoryWhole && (at == 0 || len(h.States) == 0):
		e.Cause = h.Cut
	default:
		e.Cause = HistorySnapshot
	}
	return e
}

// survey computes the result of HistoryExtents.
func (h *history) survey() {
	extents := map[uint64]HistoryExtent{}
	for _, g := range h.n.replicas() {
		extents[g.id] = h.n.HistoryExtent(g.id)
	}
	h.extents.Store(&extents)
}

// HistoryExtents returns a recent HistoryExtent of each group that has a replica here, without
// waiting for the disk. The caller must not change the map. Safe from any goroutine.
func (n *Node) HistoryExtents() map[uint64]HistoryExtent {
	if extents := n.history.extents.Load(); extents != nil {
		return *extents
	}
	return nil
}
