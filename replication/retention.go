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
	// retentionLags limits the log that a leader keeps for a follower after a snapshot, to the
	// snapshot bytes sent plus retentionLags times FollowerLagBytes. The factor is large because
	// installation is slow, and a second snapshot would take as long. The bytes sent count because a
	// follower that receives a snapshot faster than clients write will also catch up with the log.
	retentionLags = 8
	// retentionElections is the number of election timeouts without progress after which a leader
	// stops keeping log for a follower. It is long, five minutes by default, because a follower shows
	// no progress while it installs a snapshot.
	retentionElections = 200
	// pauseElections is the longest pause, in election timeouts, between an abandoned snapshot and the
	// next.
	pauseElections = 40
	// noticeTicks is the interval at which a leader announces the log that it keeps for followers.
	noticeTicks = 10
	// noticeElections is the number of election timeouts for which a leader's announcement of the log
	// that it keeps for a follower stays valid. That is enough to elect another leader, which then
	// repeats it.
	noticeElections = 4
)

// retention tracks the log that a leader keeps for a follower during and after a snapshot transfer.
// If that log were truncated before the follower caught up, it would need another snapshot, and
// under steady load that would repeat forever.
type retention struct {
	index   uint64       // the snapshot's index
	sent    atomic.Int64 // bytes of the snapshot sent so far
	stop    func()       // ends the snapshot's stream
	sending bool         // the snapshot is still being streamed, so goal is not set yet
	goal    uint64       // the entry that was committed when the stream ended
	written int64        // bytes that the node's log had written when the stream began
	began   uint64       // tick at which the stream began
	match   uint64       // the follower's highest known match index
	seen    int64        // the value of sent at the last call of noteProgress
	tick    uint64       // when match or sent last grew
}

// retain starts keeping the log after a snapshot that is being sent to a follower.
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

// sent updates a follower's log retention when its snapshot stream has ended.
func (g *Group) sent(to uint64, r *retention, arrived bool) {
	switch {
	case g.snapshots.retained[to] != r: // a newer snapshot replaced this one, or this node lost the leadership meanwhile
	case !arrived:
		delete(g.snapshots.retained, to)
	default:
		r.sending = false
		r.goal = g.commit
		r.tick = g.ticks
		g.announceRetained()
	}
}

// reviewRetained ends the log retention for followers that have caught up, were removed, or have
// exceeded a limit.
func (g *Group) reviewRetained(followers []progress) {
	match := make(map[uint64]uint64, len(followers))
	for _, p := range followers {
		match[p.node] = p.match
	}
	for _, id := range slices.Sorted(maps.Keys(g.snapshots.retained)) {
		r := g.snapshots.retained[id]
		now, member := match[id]
		r.noteProgress(now, g.ticks)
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

// noteProgress records a follower's progress in the snapshot and the log.
func (r *retention) noteProgress(match, tick uint64) {
	if sent := r.sent.Load(); match > r.match || sent > r.seen {
		r.match = max(r.match, match)
		r.seen = sent
		r.tick = tick
	}
}

// tooMuch returns the reason to stop keeping log for a follower, or "" if there is none.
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

// pause delays the next snapshot after one that failed or was abandoned. The delay is the number of
// ticks that the lost one took, so that snapshots use at most half of the time. It is at least one
// election timeout, and at most pauseElections.
func (g *Group) pause(took uint64) {
	t := uint64(g.env.opts.ElectionTicks)
	g.snapshots.paused = max(g.snapshots.paused, g.ticks+min(max(took, t), pauseElections*t))
}

// endRetention stops keeping log for a follower, and aborts its snapshot stream.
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

// notice is a leader's announcement of the log that it keeps for a follower that got a snapshot.
// The other members keep that log too, so that the follower can catch up even if the leader
// changes.
type notice struct {
	term uint64
	to   uint64 // the follower for which the log is kept
	from uint64 // the entries after this index are kept
	sent int64  // bytes of the snapshot sent so far
	tick uint64 // the receiver's tick when the notice arrived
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

// takeNotice stores a leader's announcement of the log that it keeps for a follower, unless one
// from a later term is stored.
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

// freshNotices returns the leader's announcements of the log that it keeps for followers, after
// deleting the expired ones.
func (g *Group) freshNotices() map[uint64]notice {
	old := noticeElections * uint64(g.env.opts.ElectionTicks)
	maps.DeleteFunc(g.snapshots.notices, func(_ uint64, n notice) bool { return g.ticks-n.tick > old })
	return g.snapshots.notices
}

// noticedFloor returns the index after which the log must be kept for followers, as the leader has
// announced. It returns the maximum uint64 if there is no announcement, or the volume is too full.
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
