package replication

import (
	"encoding/binary"
	"sync/atomic"
)

// A registered node without a replica gets the effects of its clients from the leader: its feed.
// The node takes each entry's effects once, from the feed or from its own replica, so it can gain
// or lose a replica while its clients work.

// catchUpEntries is how many entries a new replica may lag when the node starts taking its clients'
// effects from it instead of from the leader.
const catchUpEntries = 256

const (
	// queuedFeedBytesMax limits the total size of the frames that wait for the apply goroutine. A
	// frame is accepted while the total is below it.
	queuedFeedBytesMax = 32 << 20
	// feedFrameBytes is the approximate memory of a queued frame of effects from the leader, without
	// its entries.
	feedFrameBytes = 512
)

// feed receives the effects for this node's clients from the leader. It belongs to the apply
// goroutine, except for its atomic fields.
//
// Invariant: the clients get the effects of each entry once. Only entries after cursor still have
// effects to deliver. The feed delivers them while active is set, and the local replica otherwise.
type feed struct {
	machine Machine
	took    func(f *feedFrame, gap bool) // reports a processed frame to the group's goroutine

	// active is set when the node registers without a replica (begin), and before its replica's state
	// is replaced (resume). It is cleared when a replica has nearly reached cursor (handOver), and
	// when the registration ends (end).
	active atomic.Bool
	// cursor is the entry up to which the clients had their effects when the feed was last active.
	// Frames advance it without gaps, and it is reset to 0 when the registration ends.
	cursor    atomic.Uint64
	queued    atomic.Int64 // bytes of the frames that wait for the apply goroutine
	muted     bool         // the value last passed to Machine.Mute
	delivered bool         // effects were passed to Machine.Deliver, and wait for a Round
}

// begin makes the leader supply the clients' effects of the entries after index. It does nothing if
// the local replica already supplies them, and has reached that entry.
func (f *feed) begin(index uint64) {
	if applied, _ := f.machine.Applied(); f.active.Load() || f.machine.Conf() == nil || applied < index {
		f.cursor.Store(index)
		f.active.Store(true)
	}
}

// resume goes back to taking the clients' effects from the leader, because the local replica's
// state is about to be replaced.
func (f *feed) resume() {
	if !f.active.Swap(true) {
		applied, _ := f.machine.Applied()
		f.cursor.Store(max(applied, f.cursor.Load()))
	}
}

// end takes all further effects for this node's clients from the local replica instead of the
// leader.
func (f *feed) end() {
	f.active.Store(false)
	f.cursor.Store(0)
}

// queueFeed passes a frame to the apply goroutine, or drops it if too many wait. The next frame
// then shows a gap, and the leader repeats the effects. It is safe from any goroutine.
func (g *Group) queueFeed(frame *feedFrame, payloadBytes int) {
	f := &g.apply.feed
	size := int64(feedFrameBytes + payloadBytes + fedEntryBytes*len(frame.entries))
	if f.queued.Load() >= queuedFeedBytesMax {
		return
	}
	f.queued.Add(size)
	g.apply.put(work{feed: func() error {
		defer f.queued.Add(-size)
		return f.take(frame)
	}})
}

func (f *feed) take(frame *feedFrame) error {
	cursor := f.cursor.Load()
	if !f.active.Load() {
		return nil
	}
	gap := frame.from > cursor
	if frame.lost && frame.from != cursor { // the frame answers an outdated request
		frame.lost = false
		gap = true
	}
	if !gap && !frame.lost && frame.to > cursor {
		for _, e := range frame.entries {
			if e.index <= cursor {
				continue
			}
			if err := f.machine.Deliver(e.effects, e.bodies); err != nil {
				return err
			}
			f.delivered = true
		}
		f.cursor.Store(frame.to)
	}
	f.handOver() // check even without new entries, because a snapshot may have brought the replica to the cursor
	frame.entries = nil
	f.took(frame, gap)
	return nil
}

// handOver switches from the effects that the leader sends to the local replica's own, once the
// replica is only slightly behind them. It must not be ahead, because it has then discarded effects
// that the leader must still deliver.
func (f *feed) handOver() {
	applied, _ := f.machine.Applied()
	if cursor := f.cursor.Load(); applied <= cursor && cursor-applied <= catchUpEntries && f.machine.Conf() != nil {
		f.active.Store(false)
	}
}

// before prepares the state machine for an entry: it must discard the effects for this node's
// clients if the leader supplies them.
func (f *feed) before(index uint64) {
	if f.active.Load() {
		f.handOver()
	}
	if mute := f.active.Load() || index <= f.cursor.Load(); mute != f.muted {
		f.muted = mute
		f.machine.Mute(mute)
	}
}

// requestFeed acknowledges this node's effects to every replica, and asks the leader for more if
// the node gets them from there. With restart, the leader resends all unacknowledged effects.
func (g *Group) requestFeed(restart bool) {
	if g.me.incarnation == 0 || g.system() || g.members.voter(g.env.self) {
		return
	}
	members, active := g.members, g.apply.feed.active.Load()
	if g.remote() && g.bulletin != nil {
		members = g.bulletin.members
	}
	q := feedRequest{cursor: g.apply.feed.cursor.Load(), restart: restart}
	if !active && g.remote() {
		return // the feed is about to begin
	} else if !active {
		q.cursor = g.last.index
	}
	for _, id := range members.ids() {
		if id != g.env.self && id != g.leader {
			g.sendRemote(id, false, q.encode())
		}
	}
	if q.subscribe = active; g.leader != 0 && g.leader != g.env.self {
		g.sendRemote(g.leader, false, q.encode())
	}
}

// beginFeed starts receiving the clients' effects from the leader, after the entry at which this
// node was registered.
func (g *Group) beginFeed(index uint64) {
	g.apply.put(work{feed: func() error {
		g.apply.feed.begin(index)
		g.in.put(event{kind: eventCall, call: func(g *Group) { g.requestFeed(true) }})
		return nil
	}})
}

func (g *Group) endFeed() {
	g.apply.put(work{feed: func() error {
		g.apply.feed.end()
		return nil
	}})
}

// fed updates this node's registration after the apply goroutine has processed a frame of effects
// from the leader. After a gap it requests the effects again, and if they are lost it registers
// anew.
func (g *Group) fed(f *feedFrame, gap bool) {
	switch {
	case g.err != nil || g.me.incarnation == 0:
	case f.index < g.me.index && f.yours.nonce != g.me.nonce: // the frame concerns an earlier registration
	case f.lost:
		g.unregister("the replicas no longer have the results that this node has missed", ErrUnregistered)
		g.askRegistration()
	case gap && g.me.restartedAt != g.ticks:
		g.me.restartedAt = g.ticks
		g.requestFeed(true)
	default:
		g.me.fedAt = g.ticks
		g.registration(f.index, 0, f.yours)
	}
}

// tickFeed repeats the request for this node's effects, and gives up the node's registration if the
// leader has stopped sending them.
func (g *Group) tickFeed() {
	if !g.apply.feed.active.Load() || g.apply.busy.Load() || g.leader == 0 {
		g.me.fedAt = g.ticks
	}
	if g.me.incarnation != 0 && g.ticks-g.me.fedAt > 4*uint64(g.env.opts.ElectionTicks) {
		g.unregister("the Raft group's leader sends this node no results", ErrUnregistered)
	}
	if g.ticks%bulletinTicks == 0 {
		g.requestFeed(false)
	}
}

// feedRequest is a node's acknowledgement of its clients' effects up to the log index cursor.
type feedRequest struct {
	cursor             uint64
	subscribe, restart bool
}

func (q feedRequest) encode() []byte {
	return append(binary.AppendUvarint([]byte{frameFeedRequest}, q.cursor), byte(bit(q.subscribe)), byte(bit(q.restart)))
}

func decodeFeedRequest(r *reader) (feedRequest, error) {
	return feedRequest{r.uvarint(), r.octet() != 0, r.octet() != 0}, r.end()
}

// feedFrame carries the effects for one node's clients, of the entries after from, up to and
// including to.
type feedFrame struct {
	from, to uint64
	index    uint64     // the sender's last applied entry
	yours    registered // the receiver's registration at that entry
	lost     bool       // the sender lacks effects after from
	entries  []fedEntry
}

// encode returns the frame's head, and the entries' bytes without a copy.
func (f *feedFrame) encode() (payload []byte, rest [][]byte) {
	payload = append(make([]byte, 0, 48+12*len(f.entries)), frameFeed)
	for _, n := range []uint64{
		f.from, f.to, f.index, f.yours.incarnation, f.yours.nonce, f.yours.seq, bit(f.lost), uint64(len(f.entries)),
	} {
		payload = binary.AppendUvarint(payload, n)
	}
	for _, e := range f.entries {
		for _, n := range []uint64{e.index, uint64(len(e.effects)), uint64(len(e.bodies))} {
			payload = binary.AppendUvarint(payload, n)
		}
		if rest = append(rest, e.effects); len(e.bodies) > 0 {
			rest = append(rest, e.bodies)
		}
	}
	return payload, rest
}

// decodeFeedFrame returns a frame whose entries point into the reader's bytes.
func decodeFeedFrame(r *reader, self uint64) (*feedFrame, error) {
	f := &feedFrame{from: r.uvarint(), to: r.uvarint(), index: r.uvarint()}
	f.yours = registered{self, r.uvarint(), r.uvarint(), r.uvarint()}
	f.lost = r.uvarint() != 0
	var sizes [][2]uint64
	for n := r.count(uint64(len(r.b)) / 3); n > 0; n-- {
		f.entries = append(f.entries, fedEntry{index: r.uvarint()})
		sizes = append(sizes, [2]uint64{r.uvarint(), r.uvarint()})
	}
	for i, size := range sizes {
		f.entries[i].effects, f.entries[i].bodies = r.next(size[0]), r.next(size[1])
	}
	return f, r.end()
}
