package replication

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/replication/log"
)

// The pause after a failed repair doubles from the first value to the second.
const repairPauseFirst, repairPauseLast = time.Second, 30 * time.Second

// absenceWait is how long a repair keeps entries for a replica that does not respond.
const absenceWait = 10 * time.Minute

var (
	errUnapplied   = errors.New("its entries are not applied yet")
	errLogInUse    = errors.New("another replica, a standby, a backup or a snapshot still needs its entries")
	errNotReplaced = errors.New("the store must be repaired first")
	errStreamGap   = errors.New("a damaged stream must be repaired or deleted first, because a recovery could rebuild it from this log")
	errNotCarried  = errors.New("some of its messages cannot be read on any reachable node")
)

// logRepair is the keeper's state of repairs.
type logRepair struct {
	active            bool
	began, due, pause time.Duration
}

// repair rewrites or drops the log's damaged segments.
func (k *keeper) repair(ctx context.Context) {
	n, r := k.n, &k.repairs
	damaged := n.log.Damaged()
	if damaged == nil && r.active {
		*r = logRepair{}
		for _, g := range n.all() {
			g.fetched.clear()
		}
	}
	if damaged == nil || n.mono() < r.due {
		return
	}
	if !r.active {
		r.active = true
		r.began = n.mono()
		k.await(ctx, func() { n.checkpoint(ctx) }) // so that a restart need not replay the damaged entries
	}
	for _, s := range damaged {
		if err := k.repairSegment(ctx, s); err != nil && ctx.Err() == nil {
			if r.pause > repairPauseFirst { // the first attempts often precede the election after a start
				n.opts.Damage.Failed(n.log.Path(s.ID), err)
			}
			r.pause = min(max(2*r.pause, repairPauseFirst), repairPauseLast)
			r.due = n.mono() + r.pause
		}
	}
}

// repairSegment takes the next step in the repair of a segment.
func (k *keeper) repairSegment(ctx context.Context, s log.SegmentInfo) (err error) {
	switch {
	case !s.Sealed:
		k.await(ctx, func() { err = k.n.log.LeaveDamaged() })
		return err
	case s.ID <= k.n.history.lastRetired():
		return k.n.history.dropThrough(s.ID)
	}
	if err := k.n.rewrite(s); err == nil || errors.Is(err, errNoPeerAnswers) {
		return err
	}
	return k.dropThrough(ctx, s.ID)
}

// rewrite writes a segment again, with the other replicas' copies of its damaged entries.
func (n *Node) rewrite(s log.SegmentInfo) error {
	release, err := n.opts.Disk.TryReserve(diskspace.Reclaiming, s.Bytes)
	if err != nil {
		return err
	}
	defer release()
	return n.log.Rewrite(s.ID, func(group, index uint64) ([]byte, error) {
		g := n.Group(group)
		if g == nil {
			return nil, errNoReplica
		}
		e, err := n.fetchEntry(g, index)
		return e.GetData(), err
	})
}

// dropThrough works towards dropping the segments up to a damaged one, for about a second. Their live
// bodies move to the store, which takes the unreadable ones from other replicas. It keeps nothing for
// rewinds, which can use a snapshot.
func (k *keeper) dropThrough(ctx context.Context, id uint64) (obstacle error) {
	n := k.n
	began := n.mono()
	segments := n.segmentsAfter(n.history.lastRetired())
	for i, s := range segments {
		if s.ID > id || n.mono()-began > time.Second {
			break
		}
		if err := k.carryOut(ctx, s); err != nil {
			return err
		}
		if obstacle == nil && !n.replaced(s) {
			obstacle = errNotReplaced
		}
		if obstacle == nil && n.rebuildsStreams(s) {
			obstacle = errStreamGap
		}
		if obstacle == nil && (k.awaitedByPeer(ctx, s) || n.inUse(s) || n.held(segments[i:])) {
			obstacle = errLogInUse
		}
		if obstacle == nil {
			k.dropImages(len(n.images.list))
			obstacle = k.dropCarried(s)
		}
	}
	return obstacle
}

// awaitedByPeer reports whether another replica may need a segment's entries, perhaps because its own are
// damaged too. A follower that waits for an entry which is lost here gets its snapshot only after the drop.
func (k *keeper) awaitedByPeer(ctx context.Context, s log.SegmentInfo) bool {
	waited := k.n.mono() - k.repairs.began
	for _, r := range s.Groups {
		for _, id := range k.n.otherReplicas(k.n.Group(r.Group)) {
			applied, err := k.n.relay(ctx, id, relayed{verb: relayAwait, group: r.Group}, relayTimeout)
			if (!answered(err) && waited < absenceWait) || (err == nil && applied.uvarint() < r.Last && waited < repairPauseLast) {
				return true
			}
		}
	}
	return false
}

// carryOut makes the state independent of a segment.
func (k *keeper) carryOut(ctx context.Context, s log.SegmentInfo) error {
	for i, r := range s.Groups {
		g := k.n.Group(r.Group)
		if g == nil {
			return errUnapplied
		}
		last, _ := g.log.LastIndex()
		r.Last = min(r.Last, last) // the later ones were replaced by fewer
		for first, _ := g.log.FirstIndex(); r.Last >= first && r.Last < last; r.Last++ {
			if _, err := g.log.Term(r.Last); err == nil { // a truncation needs the term, which damage may have taken
				break
			}
		}
		if applied, _ := g.machine.Applied(); applied < r.Last {
			return errUnapplied
		}
		s.Groups[i] = r
	}
	use, _ := k.live(ctx, s)
	release, err := k.n.opts.Disk.TryReserve(diskspace.Reclaiming, min(use.live, s.Bytes))
	if err != nil {
		return err
	}
	defer release()
	k.await(ctx, func() {
		if !k.n.evacuate(ctx, s) {
			err = errNotCarried
		}
	})
	return err
}

// dropCarried drops a segment after carryOut, and with it the history before it.
func (k *keeper) dropCarried(s log.SegmentInfo) error {
	for _, r := range s.Groups {
		if durable, _ := k.n.Group(r.Group).machine.Durable(); durable < r.Last {
			return errUnapplied
		}
	}
	err := k.drop(s)
	if err == nil {
		k.n.images.dropped(s.ID)
		err = k.n.history.dropThrough(s.ID)
	}
	return err
}

// dropThrough removes the window's segments up to the given one.
func (h *history) dropThrough(id uint64) (err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for err == nil && len(h.Retired) > 0 && h.Retired[0].Segment.ID <= id {
		err = h.dropSegment(false)
	}
	return err
}

// CheckLog verifies the log's files, except those of the message history. The node then repairs the
// damaged ones. It calls pace with the size of each record, and returns only that function's error.
func (n *Node) CheckLog(pace func(bytes int) error) error {
	for _, s := range n.log.SegmentsAfter(n.history.lastRetired()) {
		if err := n.log.Check(s, pace); err != nil {
			return err
		}
	}
	return nil
}

// FirstIndex returns the oldest entry of this node's log. Safe from any goroutine.
func (g *Group) FirstIndex() uint64 {
	first, _ := g.log.FirstIndex()
	return first
}

// BetweenEntries calls f in the apply goroutine. It returns an error, without having called f, if the group
// has stopped or ctx ends first. Safe from any other goroutine.
func (g *Group) BetweenEntries(ctx context.Context, f func()) error {
	var decided atomic.Bool
	done := make(chan error, 1)
	g.apply.put(work{task: func(m Machine) {
		err := errStoppedGroup
		defer func() { done <- err }()
		if m != nil && !decided.Swap(true) {
			f()
			err = nil
		}
	}})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	if decided.Swap(true) {
		return <-done
	}
	return ctx.Err()
}
