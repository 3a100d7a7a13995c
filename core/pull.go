package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/arrival"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
)

// A pull moves messages from one fragment of a vhost to another. The origin sets them aside as
// delayed rows, whose ids are their sequences. The destination accepts them in that order, and
// records the last sequence. Only then does the origin release them. cmd/internal/cluster/pull
// proposes the commands, and its DESIGN.md has the reasons.
//
// A fragment numbers its own messages from ready.High on, and pulled ones below. Pulled messages
// are therefore delivered before the fragment's own of the same priority, in their order of
// arrival.

const tablePulls codec.Table = 50

// The limits of the messages in transit from one fragment to another. The last message may take the
// total beyond the byte limit.
const (
	PullMessagesMax = 1024
	pullBytesMax    = 1 << 20
)

type pullsRow struct {
	Vhost  uint32
	Pulled uint64    // number of the last pulled message
	Peers  []peerRow // by fragment
	// The arrival times of the fragment's own messages and of pulled ones. Apply does not read them,
	// so they are stored but not hashed.
	OwnTimes, PulledTimes arrival.Times
}

// peerRow records how far a fragment has sent messages to, and received them from, one other
// fragment.
type peerRow struct {
	Offers   uint64         // number of PullOffer commands applied for the peer
	Received uint64         // sequence of the last message from the peer
	PartsOf  uint64         // sequence of the large message that is arriving
	Parts    []message.Part // the parts received so far of the message PartsOf
}

// pulls is the part of a fragment that concerns the other fragments.
type pulls struct {
	meta
	pullsRow
	outgoing [][]*delayed // messages in transit, by destination fragment, in order
	stocked  []*queue     // the queues with ready messages, unordered
}

func (p *pulls) key(dst []byte) []byte { return codec.Key(dst, tablePulls, uint64(p.Vhost)) }

func (p *pullsRow) code(c *codec.Coder) {
	c.U32(&p.Vhost)
	c.U64(&p.Pulled)
	n := uint64(len(p.Peers))
	c.Count(&n)
	if !c.Encoding {
		p.Peers = make([]peerRow, n)
	}
	for i := range p.Peers {
		x := &p.Peers[i]
		c.U64(&x.Offers)
		c.U64(&x.Received)
		c.U64(&x.PartsOf)
		c.Parts(&x.Parts)
	}
	if !c.Hashing {
		p.OwnTimes.Code(c)
		p.PulledTimes.Code(c)
	}
}

func (p *pullsRow) visit(visit func(message.Loc, uint32)) {
	for i := range p.Peers {
		visitParts(p.Peers[i].Parts, visit)
	}
}

// transit is the part of a delayed row that describes a message in transit.
type transit struct {
	To          uint64 // the destination's group; 0 for other rows
	RemoteQueue uint32 // the queue's id there
}

func (t *transit) code(c *codec.Coder) {
	c.U64(&t.To)
	c.U32(&t.RemoteQueue)
}

// inTransit returns 1 for a message on its way to another fragment, and otherwise 0.
func (t *transit) inTransit() int32 { return int32(min(t.To, 1)) }

// openPulls prepares a new or loaded fragment to exchange messages with the others. It does nothing
// for an ordinary vhost.
func (v *vhost) openPulls() {
	if n := v.Fragments.Len(); v.fragmented() {
		v.pulls = &pulls{pullsRow: pullsRow{Vhost: v.Vhost, Peers: make([]peerRow, n)}, outgoing: make([][]*delayed, n)}
		v.pulledBelow = ready.High
	}
}

// beginPulls sets up a new fragment's two ranges of message numbers: for pulled messages, and for
// its own.
func (v *vhost) beginPulls(cx *context) {
	if v.pulls != nil {
		v.pulls.Pulled = v.Messages
		v.Messages += ready.High
		cx.touch(v.pulls)
	}
}

// endPulls deletes a fragment's record of transfers to and from other fragments, once its messages
// are gone.
func (v *vhost) endPulls(cx *context) {
	if p := v.pulls; p != nil {
		p.visit(func(loc message.Loc, size uint32) { cx.live.Remove(uint64(loc), size) })
		p.gone = true
		cx.touch(p)
	}
}

func (m *Machine) loadPulls(c *codec.Coder) {
	var row pullsRow
	row.code(c)
	switch v := m.vhostOf(c, row.Vhost); {
	case v == nil:
	case v.pulls == nil || len(row.Peers) != len(v.pulls.Peers):
		c.Fail("the state of pulls does not match the vhost's fragments")
	default:
		v.pulls.pullsRow = row
		v.pulls.stored = true
	}
}

// fragmentIndex returns the position of a group among a vhost's fragments, or -1.
func (v *vhost) fragmentIndex(group uint64) int {
	if v.pulls == nil {
		return -1
	}
	return v.Fragments.Index(group)
}

// isPulled reports whether a message came from another fragment.
func (v *vhost) isPulled(r *ready.Ref) bool { return r.Number < v.pulledBelow }

// pullPeer returns the vhost of a pull command and the index of the other fragment. The vhost is
// nil if the command is to be ignored; its proposer then repeats it.
func (m *Machine) pullPeer(number uint32, group uint64) (v *vhost, peer int) {
	at, ok := searchVhost(m.vhosts, number)
	if !ok {
		return nil, 0
	}
	v = m.vhosts[at]
	if peer = v.fragmentIndex(group); peer < 0 || !v.listed() || v.tearingDown() {
		return nil, 0
	}
	m.payer = v
	return v, peer
}

func (m *Machine) applyPullOffer(x *entry.PullOffer) {
	v, peer := m.pullPeer(x.Vhost, x.To)
	if v == nil {
		return
	}
	p := v.pulls
	m.releasePulled(v, peer, x.Received)
	if x.Offers != p.Peers[peer].Offers {
		return
	}
	p.Peers[peer].Offers++
	m.touch(p)
	if len(p.outgoing[peer]) > 0 || m.fence.Holds() {
		return
	}
	wants := min(len(x.Wants)/entry.WantBytes, PullMessagesMax)
	bytes := 0
	for i := 0; i < wants && bytes < pullBytesMax && !m.sliceSpent(); i++ {
		w := entry.ReadWant(x.Wants[i*entry.WantBytes:])
		if q := v.queue[w.Origin]; q != nil && !q.Paused {
			w.Count = min(w.Count, uint32(PullMessagesMax/wants))
			bytes += m.offer(q, x.To, w, pullBytesMax/wants)
		}
	}
}

// releasePulled drops the messages in transit that their destination has received.
func (m *Machine) releasePulled(v *vhost, peer int, received uint64) {
	list := &v.pulls.outgoing[peer]
	for len(*list) > 0 && (*list)[0].ID <= received {
		x := (*list)[0]
		x.end(&m.context)
		r := x.ref()
		m.dispose(v, v.queue[x.Queue], &r)
		(*list)[0], *list = nil, (*list)[1:]
	}
	if v.Delayed < received { // this group has lost entries, and the peer would ignore a reused sequence number
		v.Delayed = received
		m.touch(v)
	}
}

// offer sets the next messages of a queue aside for another fragment, and returns their bytes. It
// stops once those reach the limit.
func (m *Machine) offer(q *queue, to uint64, w entry.Want, limit int) (bytes int) {
	m.expire(q)
	cursor := entry.Cursor(nil)
	m.steps += q.consumers.len() * stepsVisit
	if !w.Again && q.served() {
		cursor = pastPulled
	}
	for _, r := range q.ready.After(cursor.Last, int(w.Count)) {
		q.ready.Take(&m.queuePool, r.Number)
		q.taken(&m.context, &r)
		m.steps += q.ready.Count() - 1
		m.addDelay(q.vhost, delayedRow{Queue: q.ID, Number: r.Number, Loc: message.Loc(r.Loc), Size: r.Size, Flags: r.Flags,
			transit: transit{To: to, RemoteQueue: w.Destination}})
		bytes += int(q.vhost.sizeOf(&r)) + q.vhost.historyBytes(r.Number)
		if bytes >= limit {
			break
		}
	}
	q.wait(&m.context) // the messages after expired ones may now be deliverable
	return bytes
}

// pastPulled is a position in a queue that skips the messages that came from other fragments, in
// every priority.
var pastPulled = func() (c entry.Cursor) {
	for lane := range settings.PriorityMax + 1 {
		c.Advance(lane, ready.High)
	}
	return c
}()

// served reports whether a queue has a consumer whose client is connected, and has not timed out.
func (q *queue) served() bool { return q.consumers.has((*consumer).available) }

// expected returns the vhost and its record of transfers from the fragment that sent x. It returns
// nil unless x is the next message due from that fragment.
func (m *Machine) expected(x *entry.Pulled) (*vhost, *peerRow) {
	v, peer := m.pullPeer(x.Vhost, x.From)
	if v == nil || v.pulls.Peers[peer].Received != x.After || x.Sequence <= x.After {
		return nil, nil
	}
	from := &v.pulls.Peers[peer]
	m.touch(v.pulls)
	if from.PartsOf != x.Sequence { // drop the parts of a message that the origin has lost
		m.live.RemoveParts(from.Parts)
		from.PartsOf = x.Sequence
		from.Parts = nil
	}
	return v, from
}

// applyPullPart keeps a part of a large message that is arriving from another fragment. loc is the
// part's location in the log.
func (m *Machine) applyPullPart(x *entry.PullPart, loc message.Loc) {
	if _, from := m.expected(&x.Pulled); from != nil && int(x.Index) == len(from.Parts) {
		from.Parts = append(from.Parts, message.Part{Loc: loc, Size: uint32(len(x.Piece))})
		m.live.Add(uint64(loc), uint32(len(x.Piece)))
	}
}

// applyPullAccept enqueues a pulled message, whatever the queue's limits. loc is the location of
// its record in the log.
func (m *Machine) applyPullAccept(x *entry.PullAccept, loc message.Loc) {
	v, from := m.expected(&x.Pulled)
	h, ok := readHistory(x.History)
	if v == nil || !ok || int(x.Parts) != len(from.Parts) {
		return
	}
	parts := from.Parts
	from.Received = x.Sequence
	from.PartsOf = 0
	from.Parts = nil
	q := v.queue[x.Queue]
	if q == nil || q.stream != nil || !m.admitPulled(q, x.Record) {
		if m.observer != nil {
			m.observer.pulled(m.group, v, nil, x, Content{Loc: loc, Size: uint32(len(x.Record)), Parts: parts})
		}
		m.live.RemoveParts(parts)
		return
	}
	v.pulls.Pulled++
	v.pulls.PulledTimes.Note(v.pulls.Pulled, m.header.Stamp)
	r := ready.Ref{Number: v.pulls.Pulled, Loc: uint64(loc), Size: uint32(len(x.Record))}
	if m.observer != nil {
		m.observer.pulled(m.group, v, q, x, Content{Loc: loc, Size: r.Size, Parts: parts})
	}
	m.live.Add(r.Loc, r.Size)
	m.steps += stepsDecode + len(x.History)
	m.restore(q, &r, &h, parts)
	if h.Expires != 0 || q.set.MaxBytes != none {
		note := ready.Note{Number: r.Number, Expires: h.Expires, Body: uint64(r.Size)}
		var record message.Record
		if message.ParseRecord(x.Record, &record) == nil {
			note.Body = record.BodySize
		}
		q.addNote(&m.context, &r, note)
	}
	q.enqueue(&m.context, r)
	q.await(&m.context) // it may have expired in transit
}

// takeOldestOwn removes the message that an overflowing queue drops next. It spares messages from
// other fragments, which do not count towards the limits. The queue must have a message that was
// published in this fragment.
func (q *queue) takeOldestOwn(cx *context) ready.Ref {
	if q.pulled == 0 {
		return q.takeFrom(cx, q.ready.Bottom())
	}
	var r ready.Ref
	var room [1]ready.Ref
	for i := range q.ready.Count() {
		own := q.ready.Lane(i).AppendAfter(room[:0], ready.High, 1)
		if len(own) > 0 && (r.Number == 0 || q.rankOf(&own[0]) < q.rankOf(&r)) {
			r = own[0]
		}
	}
	cx.steps += q.ready.Count() * stepsCopy
	q.ready.Take(&cx.queuePool, r.Number)
	q.taken(cx, &r)
	return r
}

// noteArrivals records the arrival time of a fragment's new messages, at the end of an entry that
// has changed the fragment.
func (m *Machine) noteArrivals(v *vhost) {
	if p := v.pulls; p.OwnTimes.Note(v.Messages, m.header.Stamp) {
		m.changed(p)
	}
}

// arrivedAt estimates when a message entered this fragment.
func (v *vhost) arrivedAt(number uint64) int64 {
	if number < v.pulledBelow {
		return v.pulls.PulledTimes.StampOf(number)
	}
	return v.pulls.OwnTimes.StampOf(number)
}
