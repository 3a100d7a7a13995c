package replication

import (
	"context"
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication/log"
)

const (
	checkpointEvery    = 30 * time.Second
	checkpointEveryLow = 2 * time.Second // while the disk is low
	reclaimTicks       = 2               // ticks between attempts to drop segments; a fast disk fills several in a second
	// The byte offset of an entry is sampled every FollowerLagBytes/sampleParts bytes. Old samples are
	// thinned to a spacing of 1/sampleShare of their distance from the log's end.
	sampleParts = 256
	sampleShare = 64
	samplesMax  = 4 * sampleParts
)

var errStoppedGroup = errors.New("the group has stopped")

// appended samples the byte offsets of a group's entries, to convert approximately between a lag in
// bytes and a log index.
type appended struct {
	bytes   int64
	samples []sample // sorted by index
}

type sample struct {
	index uint64
	bytes int64
}

func (a *appended) add(entries []*pb.Entry, lag int64) {
	for _, e := range entries {
		a.bytes += int64(len(e.GetData()))
		n := len(a.samples)
		for n > 0 && a.samples[n-1].index >= e.GetIndex() { // drop the samples of uncommitted entries that are being overwritten
			n--
		}
		a.samples = a.samples[:n]
		if n == 0 || a.bytes-a.samples[n-1].bytes >= lag/sampleParts {
			a.samples = append(a.samples, sample{e.GetIndex(), a.bytes})
		}
	}
	if len(a.samples) > samplesMax {
		a.thin()
	}
}

// thin drops samples that are close together relative to their distance from the log's end.
func (a *appended) thin() {
	kept := a.samples[:1]
	for i := 1; i < len(a.samples); i++ {
		at := a.samples[i]
		if i+1 < len(a.samples) && a.samples[i+1].bytes-kept[len(kept)-1].bytes <= (a.bytes-at.bytes)/sampleShare {
			continue
		}
		kept = append(kept, at)
	}
	a.samples = kept
}

// after returns the number of bytes appended after an entry, rounded up.
func (a *appended) after(index uint64) int64 {
	for i := len(a.samples) - 1; i >= 0; i-- {
		if a.samples[i].index <= index {
			return a.bytes - a.samples[i].bytes
		}
	}
	return a.bytes
}

// behind returns the newest sampled entry that is followed by at least this many bytes, or 0 if
// there is none.
func (a *appended) behind(bytes int64) uint64 {
	for i := len(a.samples) - 1; i >= 0; i-- {
		if a.bytes-a.samples[i].bytes >= bytes {
			return a.samples[i].index
		}
	}
	return 0
}

// needless returns the newest entry that neither a restart nor a follower needs from the log. A
// leader keeps up to FollowerLagBytes for a slow follower, and more after sending it a snapshot
// (see retention). A follower keeps a quarter of that in case it becomes leader, and also the
// entries that the leader has announced it keeps for others.
func (g *Group) needless() uint64 { return g.needlessBefore(0) }

// needlessBefore is needless for a segment after which the shared log has the given number of
// bytes, of all groups. If those bytes reach the limit of a follower's lag, no entries are kept for
// slow followers. Otherwise an idle group's entries would keep the shared log from being truncated.
func (g *Group) needlessBefore(after int64) uint64 {
	durable, _ := g.machine.Durable()
	limit := min(durable, g.snapshots.floor(), g.noticedFloor())
	lag := g.env.opts.FollowerLagBytes
	if g.lead == nil {
		lag /= 4
	}
	if g.members.alone() || after >= lag {
		return limit
	}
	if g.lead == nil {
		return min(limit, g.appended.behind(lag))
	}
	slowest := ^uint64(0)
	for _, p := range g.followers() {
		slowest = min(slowest, p.match)
	}
	return min(limit, max(slowest, g.appended.behind(lag)))
}

// needlessAtPresent is needless without the entries for followers that are down. They will get a snapshot.
func (g *Group) needlessAtPresent() uint64 {
	limit := g.needlessBefore(g.env.opts.FollowerLagBytes)
	if g.lead == nil {
		return limit
	}
	for _, p := range g.followers() {
		if g.env.mono()-g.env.heard(p.node) < time.Duration(g.env.opts.ElectionTicks)*g.env.opts.TickInterval {
			limit = min(limit, p.match)
		}
	}
	return limit
}

// keeper is the background goroutine that makes checkpoints, drops log segments and balances
// leaders.
type keeper struct {
	n          *Node
	since      time.Duration // the time of the last checkpoint
	sinceBytes uint64        // bytes that the log had written at the last checkpoint
	balanced   time.Duration

	surveyDue time.Duration      // the earliest time at which an evacuation is considered again
	surveyed  uint64             // the newest segment at the last survey
	evacuated uint64             // the newest segment that the running call of reclaim has evacuated
	overdue   uint64             // the newest segment that an erasure waits for
	starved   bool               // the last evacuation found no room
	sharing   map[uint64]sharing // by group

	repairs logRepair
}

func (k *keeper) run(ctx context.Context) {
	for task.Tick(ctx, reclaimTicks*k.n.opts.TickInterval) {
		k.round(ctx)
		select {
		case chore := <-k.n.chores:
			chore(k)
		default:
		}
	}
}

func (k *keeper) round(ctx context.Context) {
	stats := k.n.log.Stats()
	k.n.observeHolds()
	k.image(ctx, stats.Bytes) // before the checkpoint, which may move the stored state past a new standby's position
	if k.checkpointDue(int64(stats.Bytes - k.sinceBytes)) {
		k.checkpoint(ctx, stats.Bytes)
	}
	k.repair(ctx)
	k.reclaim(ctx)
	k.n.history.advance(stats.Bytes)
	if err := k.n.holds.save(false); err != nil {
		k.n.logger.Warn("cannot save log retention: after a restart a standby may need a new initial snapshot", "error", err)
	}
	k.n.relieveRemovedLeaders()
	if k.n.mono()-k.balanced > balanceTicks*k.n.opts.TickInterval {
		k.balanced = k.n.mono()
		k.n.balance()
	}
}

// checkpoint makes a checkpoint. written is the number of bytes that the log has written.
func (k *keeper) checkpoint(ctx context.Context, written uint64) {
	k.since = k.n.mono()
	k.sinceBytes = written
	k.await(ctx, func() { k.n.checkpoint(ctx) })
}

// checkpointDue reports whether to make a checkpoint, given the log's growth since the last one.
// Only a checkpoint frees the space of consumed messages, so a disk that is low gets them sooner.
func (k *keeper) checkpointDue(grown int64) bool {
	age := k.n.mono() - k.since
	return grown >= k.n.opts.CheckpointBytes ||
		(grown > 0 && (age > checkpointEvery || (age > checkpointEveryLow && k.n.opts.Disk.Read().Low())))
}

// await runs a job that writes to the store. The store may be waiting for disk space, so the keeper
// continues to drop the files that are free.
func (k *keeper) await(ctx context.Context, job func()) {
	running, finish := context.WithCancel(context.WithoutCancel(ctx))
	k.n.spawn(func(context.Context) {
		defer finish()
		job()
	})
	for task.Sleep(running, time.Second) {
		if disk := k.n.opts.Disk.Read(); disk.Available(diskspace.Reclaiming) == 0 {
			if k.n.holds.pressed() {
				k.dropImages(len(k.n.images.list))
			}
			k.dropFree(ctx)
		}
	}
}

// reclaim drops segments, and evacuates those whose live bodies are in the way. It returns after
// about a second, so that the keeper's other work is not delayed.
func (k *keeper) reclaim(ctx context.Context) {
	defer func() { k.evacuated = 0 }()
	began := k.n.mono()
	for {
		blocked := k.dropFree(ctx)
		if k.evacuated != 0 {
			k.n.history.trim() // the next evacuation needs the space of the last one's segments
		}
		if blocked == nil || k.n.mono()-began > time.Second || !k.evacuateOldest(ctx, blocked) {
			return
		}
	}
}

// dropFree drops sealed segments from the oldest on, until one is still needed. If only its live
// bodies keep that segment, dropFree returns it and all later ones. It passes over segments that
// only a rewind image needs, and drops them in a later call, once the image is gone.
func (k *keeper) dropFree(ctx context.Context) (blocked []log.SegmentInfo) {
	held, kept := false, 0
	defer func() { k.n.holds.stretch(held) }()
	for ctx.Err() == nil {
		segments := k.n.segmentsAfter(k.n.history.lastRetired())[kept:]
		if len(segments) == 0 || !segments[0].Sealed || (k.n.recent(segments) && !k.isOverdue(segments[0])) || !k.needless(ctx, segments) {
			return nil
		}
		if held = k.n.held(segments); held {
			return nil
		}
		if !k.n.images.spent(segments[0].ID) {
			if !k.empty(ctx, segments[0]) {
				return segments
			}
			k.n.images.spend(segments[0])
		}
		if kept > 0 || k.n.images.need(segments[0].ID) {
			kept++
			continue
		}
		if !k.n.replaced(segments[0]) || k.n.rebuildsStreams(segments[0]) {
			return nil
		}
		if k.n.inUse(segments[0]) {
			return nil // pinned since the first check, perhaps by a snapshot that still refers to bodies in the segment
		}
		if err := k.drop(segments[0]); err != nil {
			if !errors.Is(err, log.ErrNeeded) && !errors.Is(err, log.ErrClosed) {
				k.n.logger.Warn("cannot drop a log segment", "segment", segments[0].ID, "error", err)
			}
			return nil
		}
		k.n.images.dropped(segments[0].ID)
	}
	return nil
}

// empty reports whether a segment is known to have no message bodies that are still needed.
func (k *keeper) empty(ctx context.Context, s log.SegmentInfo) bool {
	if s.ID <= k.evacuated {
		return true
	}
	use, ok := k.live(ctx, s)
	return ok && use.references == 0
}

// segmentsAfter returns the log's segments after the one with the given id. Their index ranges leave
// out the uncommitted entries of a discarded replica, because no checkpoint would ever cover those
// and let the segment be dropped.
func (n *Node) segmentsAfter(id uint64) []log.SegmentInfo {
	list := n.log.SegmentsAfter(id)
	for i, s := range list {
		list[i].Groups = slices.Clone(s.Groups)
		for j, r := range s.Groups {
			if g := n.Group(r.Group); g != nil {
				if at, _ := g.machine.Durable(); at > 0 && at < r.Last && g.Status().Remote {
					list[i].Groups[j].First, list[i].Groups[j].Last = min(r.First, at), at
				}
			}
		}
	}
	return list
}

// recentMax is the maximum number of segments of a short log that is kept in full. Each restart
// begins a new segment.
const recentMax = 6

// recent reports whether the log should be kept from its start, so that a new standby needs no
// initial snapshot. That is so while it has less than one segment's worth of data, has seen few
// restarts, and the volume has room.
func (n *Node) recent(segments []log.SegmentInfo) bool {
	return len(segments) <= recentMax && bytesOf(segments) < n.opts.SegmentBytes && !n.holds.pressed()
}

// replaced is false if a recovery would need a segment, because the store's copy of its data is damaged.
func (n *Node) replaced(s log.SegmentInfo) bool {
	return !slices.ContainsFunc(s.Groups, func(r log.GroupRange) bool {
		g := n.Group(r.Group)
		return g.FirstIndex() <= r.Last && !g.machine.Replaces(g.FirstIndex(), r.Last)
	})
}

// rebuildsStreams reports whether a segment begins the complete log of a group with a damaged stream. Without it, a
// recovery could no longer replay the missing messages. Such a gap may stay forever, so the segment goes if space is short.
func (n *Node) rebuildsStreams(s log.SegmentInfo) bool {
	return slices.ContainsFunc(s.Groups, func(r log.GroupRange) bool {
		g := n.Group(r.Group)
		begins := g.FirstIndex() == firstIndex+1 && r.Last > firstIndex
		return begins && !n.holds.pressed() && !n.opts.Disk.Read().Low() && !g.machine.HasIntactStreams()
	})
}

// drop removes a segment, or leaves that to the history window.
func (k *keeper) drop(s log.SegmentInfo) error {
	k.n.truncate(s)
	if k.n.history.retire(s) {
		return nil
	}
	return k.n.log.Drop(s.ID)
}

// truncate discards the entries of a segment, and all earlier ones, from their groups' logs.
func (n *Node) truncate(s log.SegmentInfo) {
	for _, r := range s.Groups {
		l := n.log.Group(r.Group)
		if term, err := l.Term(r.Last); err == nil {
			l.TruncateTo(r.Last, term)
		}
	}
}

// needless reports whether no restart, follower or pin needs the entries of the oldest segment. It
// does not consider live message bodies.
func (k *keeper) needless(ctx context.Context, segments []log.SegmentInfo) bool {
	n := k.n
	if n.inUse(segments[0]) {
		return false
	}
	after := bytesOf(segments[1:])
	needless := func(g *Group) uint64 { return g.needlessBefore(after) }
	if k.isOverdue(segments[0]) {
		needless = func(g *Group) uint64 { return max(g.needlessBefore(after), g.needlessAtPresent()) }
	}
	for _, r := range segments[0].Groups {
		g := n.Group(r.Group)
		if g == nil {
			return false
		}
		limit := make(chan uint64, 1)
		g.in.put(event{kind: eventCall, call: func(g *Group) { limit <- needless(g) }})
		select {
		case at := <-limit:
			if r.Last > at {
				return false
			}
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// inUse reports whether any entry of a segment is pinned by a reader.
func (n *Node) inUse(s log.SegmentInfo) bool {
	return slices.ContainsFunc(s.Groups, func(r log.GroupRange) bool { return n.pinned(r.Group, r.Last) })
}

// held reports whether the first segment is retained for a standby. Even on a volume that is too
// full for retention, a standby that is reading may lag as far as a follower.
func (n *Node) held(segments []log.SegmentInfo) bool {
	near := bytesOf(segments[1:]) < n.opts.FollowerLagBytes
	return slices.ContainsFunc(segments[0].Groups, func(r log.GroupRange) bool {
		return n.holds.needs(r.Group, r.Last) || (near && n.holds.awaits(r.Group, r.Last))
	})
}

func bytesOf(segments []log.SegmentInfo) (sum int64) {
	for _, s := range segments {
		sum += s.Bytes
	}
	return sum
}

// checkpoint has every machine write what has changed, and waits for it.
func (n *Node) checkpoint(ctx context.Context) {
	for _, g := range n.all() {
		if ctx.Err() == nil {
			n.checkpointGroup(ctx, g)
		}
	}
}

// checkpointGroup is checkpoint for one group. It returns false if another checkpoint is running, or the group has stopped.
func (n *Node) checkpointGroup(ctx context.Context, g *Group) bool {
	done := make(chan error, 1)
	var task func(Machine)
	task = func(m Machine) {
		if m != nil && m.PrepareCheckpoint() {
			g.apply.put(work{task: task}) // queue the task again, so that waiting entries are applied first
		} else if m == nil || !m.Checkpoint(func(err error) { done <- err }) {
			close(done)
		}
	}
	g.apply.put(work{task: task})
	select {
	case err, made := <-done:
		if err != nil {
			n.fatal(err)
		}
		return made && err == nil
	case <-ctx.Done():
		return false
	}
}
