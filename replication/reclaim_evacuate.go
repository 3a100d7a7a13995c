package replication

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/replication/log"
)

const (
	// After a survey that found nothing to do, the next one waits for surveyTicks, and for another
	// tick for each surveySegments. That bounds the questions to the apply goroutines.
	surveyTicks    = 5
	surveySegments = 10
	// One evacuation takes up to 1/batchShare of the log's segments, and at most batchSegmentsMax,
	// because it reads the whole state however little it copies.
	batchShare       = 8
	batchSegmentsMax = 64
	// Measuring a group's shared bodies takes at most 1/sharingShare of the time.
	sharingShare = 20
)

// sharing is the last result of a group's Sharing.
type sharing struct {
	factor  float64
	durable uint64        // the checkpoint that was measured
	due     time.Duration // the earliest time of the next measurement
}

// evacuateOldest moves the live bodies of the first segments to the store, if that is worth the
// cost and the disk has room for them. It reports whether it did.
func (k *keeper) evacuateOldest(ctx context.Context, segments []log.SegmentInfo) bool {
	n := k.n
	newest := segments[len(segments)-1].ID
	if n.mono() < k.surveyDue && (newest == k.surveyed || !n.opts.Disk.Read().Low()) {
		return false
	}
	k.surveyed = newest
	k.surveyDue = n.mono() + time.Duration(surveyTicks+len(segments)/surveySegments)*n.opts.TickInterval
	count, sum := k.planEvacuation(ctx, segments)
	if count == 0 {
		return false
	}
	release, err := n.opts.Disk.TryReserve(diskspace.Reclaiming, sum.live)
	if err != nil {
		if !k.starved {
			n.logger.Warn("consumed messages stay in the log until there is room to move the live ones", "error", err)
		}
		k.starved = true
		return false
	}
	defer release()
	k.starved = false
	n.makingRoom.Store(n.opts.Disk.Read().Full())
	defer n.makingRoom.Store(false)
	n.logger.Info("moving live messages out of a log segment", "segment", segments[0].ID, "segments", count,
		"messages", sum.references, "bytes", sum.live)
	moved := false
	k.await(ctx, func() { moved = n.evacuate(ctx, joined(segments[:count])) })
	if moved {
		k.surveyDue = 0
		k.evacuated = segments[count-1].ID
	}
	return moved
}

// awaitRoom delays a standby's next entries while an evacuation is freeing its full disk. The
// standby's alarm blocks no publisher, so they could otherwise take the space of the next evacuation.
func (e *env) awaitRoom() {
	for ticks := 0; e.makingRoom != nil && e.makingRoom.Load() && ticks < e.opts.ElectionTicks; ticks++ {
		time.Sleep(e.opts.TickInterval)
	}
}

// planEvacuation returns the number of segments to evacuate, and an upper bound of their live bytes.
func (k *keeper) planEvacuation(ctx context.Context, segments []log.SegmentInfo) (count int, sum usage) {
	n := k.n
	stats := n.log.Stats()
	extent := stats.SegmentBytes - stats.RetiredBytes - n.images.spentBytes()
	disk := pressure{n.opts.Disk.Read(), n.opts.HoldDiskPercent}
	pressed := disk.presses(extent, 0) && disk.presses(k.garbage(ctx, segments))
	if !pressed && extent <= n.opts.LogBytesMax && !k.isOverdue(segments[0]) {
		return 0, sum
	}
	var uses []usage
	for _, s := range segments {
		u, ok := k.live(ctx, s)
		if !ok {
			return 0, sum
		}
		uses = append(uses, u)
	}
	for ; count < min(1+len(segments)/batchShare, batchSegmentsMax); count++ {
		u := uses[count]
		live := sum.live + min(u.live, u.bytes)
		if !pressed && !worthEvacuating(uses[count:], extent, n.opts.LogBytesMax) && !k.isOverdue(segments[count]) {
			break
		}
		if count > 0 && (live > disk.Available(diskspace.Optional)/2 || !k.needless(ctx, segments[count:]) || n.held(segments[count:])) {
			break
		}
		sum.live = live
		sum.references += u.references
		extent -= u.bytes
	}
	return count, sum
}

// garbage estimates how many bytes of the segments' files are dead and live. A shared body counts
// once. It asks about all segments together, because Live overcounts at the ends of each range.
func (k *keeper) garbage(ctx context.Context, segments []log.SegmentInfo) (dead, live int64) {
	k.measureSharing(ctx)
	use, ok := k.live(ctx, joined(segments))
	if !ok {
		return 0, 0
	}
	for _, s := range segments {
		if s.Sealed {
			s.Bytes = k.n.log.FileBytes(s.ID)
		}
		dead += s.Bytes
	}
	return dead - use.distinct, use.distinct
}

// measureSharing updates k.sharing for the groups that have a new checkpoint.
func (k *keeper) measureSharing(ctx context.Context) {
	if k.sharing == nil {
		k.sharing = map[uint64]sharing{}
	}
	for _, g := range k.n.replicas() {
		durable, _ := g.machine.Durable()
		began := k.n.mono()
		if last := k.sharing[g.id]; durable == last.durable || began < last.due {
			continue
		}
		factor, err := g.machine.Sharing(ctx)
		k.n.warn("cannot count the message bodies that several queues share", err)
		k.sharing[g.id] = sharing{factor, durable, began + sharingShare*(k.n.mono()-began)}
	}
}

// joined returns the entries of consecutive segments as those of the first.
func joined(segments []log.SegmentInfo) log.SegmentInfo {
	all := log.SegmentInfo{ID: segments[0].ID}
	positions := map[uint64]int{}
	for _, s := range segments {
		for _, r := range s.Groups {
			if i, ok := positions[r.Group]; ok {
				all.Groups[i].First = min(all.Groups[i].First, r.First)
				all.Groups[i].Last = max(all.Groups[i].Last, r.Last)
				continue
			}
			positions[r.Group] = len(all.Groups)
			all.Groups = append(all.Groups, r)
		}
	}
	return all
}

// live returns how much of a segment the state machines still refer to. It returns false if a group
// has stopped or ctx ends.
func (k *keeper) live(ctx context.Context, s log.SegmentInfo) (sum usage, ok bool) {
	sum.bytes = s.Bytes
	for _, r := range s.Groups {
		part := make(chan usage, 1)
		k.n.Group(r.Group).apply.put(work{task: func(m Machine) {
			if m == nil {
				close(part)
				return
			}
			references, live := m.Live(r.First, r.Last+1)
			part <- usage{references: references, live: live}
		}})
		select {
		case u, ok := <-part:
			if !ok {
				return sum, false
			}
			sum.references += u.references
			sum.live += u.live
			sum.distinct += int64(float64(u.live) / max(k.sharing[r.Group].factor, 1))
			sum.entries += r.Last + 1 - r.First
		case <-ctx.Done():
			return sum, false
		}
	}
	return sum, true
}

// evacuate makes every group copy the message bodies that it still needs from a segment into the
// store, and reports whether all succeeded.
func (n *Node) evacuate(ctx context.Context, s log.SegmentInfo) bool {
	for _, r := range s.Groups {
		g := n.Group(r.Group)
		replaying := g.Status().Applied < g.lastAtStart
		done := make(chan error, 1)
		g.apply.put(work{task: func(m Machine) {
			if m == nil {
				done <- errStoppedGroup
				return
			}
			m.Evacuate(r.First, r.Last+1, func(err error) { done <- err })
		}})
		select {
		case err := <-done:
			if err != nil {
				n.logger.Log(ctx, evacuationLevel(err, replaying), "cannot move live messages out of the log",
					"group", r.Group, "segment", s.ID, "error", err)
				return false
			}
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// evacuationLevel returns the log level of a failed evacuation. After a crash, a group applies its last entries
// only once it has a leader. Until then its state has the messages that those entries settle, without their bodies.
func evacuationLevel(err error, replaying bool) slog.Level {
	if replaying && errors.Is(err, raft.ErrCompacted) {
		return slog.LevelDebug
	}
	return slog.LevelError
}
