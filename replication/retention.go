package replication

import (
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/understudy-mq/understudy/replication/transport"
)

const (
	// retentionLags bounds, in FollowerLagBytes, how much more log a leader keeps for a follower that
	// it has sent a snapshot than it has sent of the snapshot. The factor is large, for an
	// installation takes its time and another one would take as much. The bytes sent count, for a
	// follower that takes a long snapshot in faster than clients write takes in faster, too, what was
	// written meanwhile.
	retentionLags = 8
	// retentionElections is for how many election times a follower may be without progress before its
	// log is not kept any longer: the follower has died or hangs. It is five minutes by default, for a
	// follower that installs makes no progress.
	retentionElections = 200
	// pauseElections is for how many election times at most no snapshot is cut after a follower was
	// given up.
	pauseElections = 40
	// noticeTicks are between two notices of a leader's to the others.
	noticeTicks = 10
	// noticeElections is for how many election times after a leader's last notice the log is kept:
	// another leader is found in that time, which sends the same notice.
	noticeElections = 4
)

// retention is the log that a leader keeps for a follower to which it has sent, or sends, a
// snapshot: if that log were cut before the follower has caught up, the follower would need another
// snapshot, and under steady load one after the other.
type retention struct {
	index   uint64       // of the snapshot
	sent    atomic.Int64 // bytes of the snapshot
	stop    func()       // ends the snapshot's stream
	sending bool         // the stream goes on; goal is known when it has ended
	goal    uint64       // the entry that was committed when the stream ended
	written int64        // bytes that the node's log had written when the stream began
	began   uint64       // tick at which the stream began
	match   uint64       // how far the follower was known to be
	seen    int64        // sent, when look was last called
	tick    uint64       // when match or sent last grew
}

// retain keeps the log behind a snapshot that is sent to a follower.
func (g *Group) retain(to, index uint64) *retention {
	s := &g.snapshots
	if s.retained == nil {
		s.retained = map[uint64]*retention{}
	}
	if old := s.retained[to]; old != nil && old.sending {
		old.stop()
	}
	r := &retention{
		index: index, sending: true, stop: func() {}, written: g.env.written(), began: g.ticks, tick: g.ticks,
	}
	s.retained[to] = r
	return r
}

// sent says how the stream of a snapshot to a follower has ended.
func (g *Group) sent(to uint64, r *retention, arrived bool) {
	switch {
	case g.snapshots.retained[to] != r: // a newer one is under way, or this node led no more for a while
	case !arrived:
		delete(g.snapshots.retained, to)
	default:
		r.sending = false
		r.goal = g.commit
		r.tick = g.ticks
		g.announceRetained()
	}
}

// reviewRetained lets go of the log of followers that have caught up, are gone, or are not waited
// for any longer.
func (g *Group) reviewRetained(followers []progress) {
	match := make(map[uint64]uint64, len(followers))
	for _, p := range followers {
		match[p.node] = p.match
	}
	for _, id := range slices.Sorted(maps.Keys(g.snapshots.retained)) {
		r := g.snapshots.retained[id]
		now, member := match[id]
		r.look(now, g.ticks)
		switch {
		case !member:
			g.endRetention(id, r)
		case !r.sending && now >= max(r.goal, g.appended.behind(g.env.opts.FollowerLagBytes)):
			delete(g.snapshots.retained, id)
		default:
			if why := g.tooMuch(r); why != "" {
				g.logger.Warn("no longer retaining the log for a follower that needs a snapshot",
					"node", id, "index", r.index, "reason", why)
				g.pause(g.ticks - r.began)
				g.endRetention(id, r)
			}
		}
	}
}

// look takes note of a follower's progress.
func (r *retention) look(match, tick uint64) {
	if sent := r.sent.Load(); match > r.match || sent > r.seen {
		r.match = max(r.match, match)
		r.seen = sent
		r.tick = tick
	}
}

// tooMuch says why a follower is not waited for any longer; "" while it is.
func (g *Group) tooMuch(r *retention) string {
	lag := g.env.opts.FollowerLagBytes
	elections := uint64(g.env.opts.ElectionTicks)
	switch {
	case g.ticks-r.tick > retentionElections*elections:
		return fmt.Sprintf("it has made no progress for %d election timeouts", retentionElections)
	case g.appended.after(max(r.index, r.match)) > retentionLags*lag+r.seen:
		return "it receives more slowly than the log grows"
	case g.env.written()-r.written > lag && g.env.pressed():
		return "the volume is too full"
	}
	return ""
}

// pause has no snapshot cut for a while after one that was for nothing: for as long as that one
// took, lest more than half of the time goes into snapshots, but for one election time at least and
// pauseElections at most.
func (g *Group) pause(took uint64) {
	t := uint64(g.env.opts.ElectionTicks)
	g.snapshots.paused = max(g.snapshots.paused, g.ticks+min(max(took, t), pauseElections*t))
}

// endRetention lets go of a follower's log, and ends the stream of its snapshot.
func (g *Group) endRetention(to uint64, r *retention) {
	delete(g.snapshots.retained, to)
	if r.sending {
		r.stop()
	}
}

// WriteTo implements io.WriterTo: it counts the bytes that the receiver takes of a snapshot.
func (c counted) WriteTo(w io.Writer) (int64, error) { return c.snap.WriteTo(counter{w, c.sent}) }

type counted struct {
	snap io.WriterTo
	sent *atomic.Int64
}

type counter struct {
	to   io.Writer
	sent *atomic.Int64
}

// Write implements io.Writer.
func (c counter) Write(b []byte) (int, error) {
	n, err := c.to.Write(b)
	c.sent.Add(int64(n))
	return n, err
}

// notice is what a leader tells the others of a log that it keeps for a follower. They keep that
// log too: should one of them lead while the follower installs its snapshot, the follower goes on
// from there.
type notice struct {
	term uint64
	to   uint64 // the follower
	from uint64 // the entry before the first that is kept
	sent int64  // bytes of the snapshot
	tick uint64 // the receiver's, when the notice came
}

func (n notice) encode() []byte {
	var b []byte
	for _, v := range [...]uint64{n.term, n.to, n.from, uint64(n.sent)} {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func decodeNotice(b []byte) (notice, error) {
	r := reader{b: b}
	return notice{term: r.uvarint(), to: r.uvarint(), from: r.uvarint(), sent: int64(r.uvarint())}, r.end()
}

// announceRetained tells the others which log this leader keeps for followers.
func (g *Group) announceRetained() {
	for _, id := range slices.Sorted(maps.Keys(g.snapshots.retained)) {
		r := g.snapshots.retained[id]
		payload := notice{term: g.term, to: id, from: max(r.index, r.match), sent: r.seen}.encode()
		for _, other := range g.members.ids() {
			if other != g.env.self && other != id {
				g.env.network.Send(other, transport.Frame{
					Kind: transport.Retained, Group: g.id, Urgent: true, Payload: slices.Clone(payload),
				})
			}
		}
	}
}

// takeNotice takes a leader's notice, unless there is one of a later leader.
func (g *Group) takeNotice(n notice) {
	s := &g.snapshots
	if s.notices == nil {
		s.notices = map[uint64]notice{}
	}
	if n.term >= s.notices[n.to].term && g.members.member(n.to) {
		n.tick = g.ticks
		s.notices[n.to] = n
	}
}

// freshNotices are the notices that still count.
func (g *Group) freshNotices() map[uint64]notice {
	old := noticeElections * uint64(g.env.opts.ElectionTicks)
	maps.DeleteFunc(g.snapshots.notices, func(_ uint64, n notice) bool { return g.ticks-n.tick > old })
	return g.snapshots.notices
}

// noticedFloor is the entry before the first that is kept on a leader's notice; the highest number
// if none is, or there is no room.
func (g *Group) noticedFloor() uint64 {
	low := ^uint64(0)
	for _, n := range g.freshNotices() {
		low = min(low, n.from)
	}
	if low != ^uint64(0) && g.env.pressed() {
		return ^uint64(0)
	}
	return low
}

// inheritRetained has a new leader keep the log that the former one kept for followers.
func (g *Group) inheritRetained() {
	for id, n := range g.freshNotices() {
		if id == g.env.self {
			continue
		}
		r := g.retain(id, n.from)
		r.sent.Store(n.sent)
		r.sending = false
		r.seen = n.sent
		r.goal = g.commit
	}
	g.snapshots.notices = nil
}
