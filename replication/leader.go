package replication

import (
	"errors"
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/replication/transport"
)

const (
	// entriesInFlight own entries may be unapplied before the leader waits for a full one.
	entriesInFlight = 4
	busyBytes       = 128 << 10 // of own entries unapplied are much
	entryBytes      = 256 << 10 // an entry is closed at this size
	entryBytesMax   = 1 << 20   // and holds no more than this, but for a single batch that is bigger
	batchHeadBytes  = 32        // in front of a batch in an entry, about
)

// leadership is what a leader keeps for the length of its term; all of it dies with the term.
type leadership struct {
	term  uint64
	since time.Duration
	// ready: the leader has applied its own LeaderUp, so its machine has every batch of earlier terms.
	ready   bool
	nodes   map[uint64]*intake
	pending []arrival
	bytes   int    // of pending
	control []byte // control commands waiting

	entries, entriesBytes int // own entries, proposed and not yet applied
	replays               replays
	tickStamp             int64 // of a Tick that is proposed and not yet applied, 0 for none
	alarm                 int64 // the deadline that a wake-up is set for
}

// intake is what the leader takes next from a node. It moves when a batch is taken in, never when raft drops an entry:
// taken batches stay pending until raft has them.
type intake struct {
	incarnation uint64
	next        uint64
	told        uint64 // the gap that the node was last told of
	untold      bool   // the word could not be sent
	downAt      uint64 // tick at which its NodeDown was proposed
}

type arrival struct {
	node uint64
	forward
}

func (g *Group) startLeading() {
	g.lead = &leadership{term: g.term, since: g.env.mono(), nodes: map[uint64]*intake{}}
	g.submits.leads.Store(true)
	g.inheritRetained()
	if !g.standby {
		g.takeOffice()
	}
}

// takeOffice begins what a leader does of itself.
func (g *Group) takeOffice() {
	g.lead.control = append(g.lead.control, g.env.opts.Codec.LeaderUp(g.env.self, g.term)...)
	g.tickClock()
}

func (g *Group) stopLeading() {
	if g.lead == nil {
		return
	}
	g.lead = nil
	g.submits.leads.Store(false)
	g.snapshots.drop()
	g.failWaiters()
}

// takeForward takes a node's batch in, if it is the next one. A repetition is ignored; a gap is answered, once, with
// what is expected instead.
func (g *Group) takeForward(from uint64, f forward) {
	l := g.lead
	if l == nil {
		return
	}
	if g.standby && (f.incarnation != 0 || f.seq != controlLocal) {
		return
	}
	if f.incarnation == 0 {
		l.control = append(l.control, f.commands...)
		return
	}
	n := l.nodes[from]
	if !l.ready || n == nil || n.incarnation != f.incarnation || f.seq < n.next {
		return
	}
	if f.seq > n.next {
		if n.told != n.next {
			n.told = n.next
			g.tell(from)
		}
		return
	}
	n.next++
	n.told = 0
	l.pending = append(l.pending, arrival{from, f})
	l.bytes += len(f.commands)
}

// tell names the batch that the leader expects next to its node.
func (g *Group) tell(node uint64) {
	n := g.lead.nodes[node]
	if n == nil {
		return
	}
	e := expectation{term: g.lead.term, incarnation: n.incarnation, seq: n.next}
	if node == g.env.self {
		g.expected(node, e)
		return
	}
	// On the bulk connection, like the batches: its coming up is what tell is repeated at.
	n.untold = !g.env.network.Send(node, transport.Frame{Kind: transport.Expect, Group: g.id, Payload: e.encode()})
}

// leadApplied: own entries have been applied, the leader is ready, nodes have registered or gone.
func (g *Group) leadApplied(r *report) {
	l := g.lead
	l.ready = l.ready || g.standby && r.term == l.term // at raft's own first entry
	if r.leadTerm == l.term {
		l.ready = true
		l.entries = max(0, l.entries-r.entries)
		l.entriesBytes = max(0, l.entriesBytes-r.bytes)
	}
	if l.tickStamp != 0 && r.stamp >= l.tickStamp {
		l.tickStamp = 0
	}
	if !l.ready || g.standby {
		return
	}
	for _, at := range r.nodes {
		n := l.nodes[at.node]
		switch {
		case at.nonce == 0:
			delete(l.nodes, at.node)
		case n == nil || n.incarnation != at.incarnation:
			l.nodes[at.node] = &intake{incarnation: at.incarnation, next: at.seq + 1}
			g.tell(at.node)
		}
	}
}

// tickLead proposes what is due: NodeDown of nodes that are silent or no longer members, and Tick.
func (g *Group) tickLead() {
	l := g.lead
	if g.env.readOnly() != nil {
		g.giveWay() // also before it is ready: on a full disk it would never apply its LeaderUp
	}
	if !l.ready || g.standby {
		return
	}
	t := g.env.electionTime()
	for _, id := range slices.Sorted(maps.Keys(l.nodes)) {
		n := l.nodes[id]
		if n.untold {
			g.tell(id)
		}
		silent := id != g.env.self && g.env.mono()-max(g.env.heard(id), l.since) > 3*t
		if !silent && g.members.member(id) {
			continue
		}
		if n.downAt == 0 || g.ticks-n.downAt > uint64(g.env.opts.ElectionTicks) {
			n.downAt = g.ticks
			reason := "it is silent"
			if !g.members.member(id) {
				reason = "it is no member any more"
			}
			g.logger.Warn("declaring a node down", "node", id, "reason", reason)
			l.control = append(l.control, g.env.opts.Codec.NodeDown(id, n.incarnation)...)
		}
	}
}

// proposeTick proposes Tick when the machine's next deadline has come, and sees to it that it is looked at again when
// it comes before the next tick of the node does.
func (g *Group) proposeTick() {
	l, due := g.lead, g.last.deadline
	if !l.ready || g.standby || due <= 0 || l.tickStamp != 0 {
		return
	}
	now := g.stampNow()
	if now >= due {
		l.tickStamp = now
		l.control = append(l.control, g.env.opts.Codec.Tick()...)
		return
	}
	if wait := time.Duration(due-now) * time.Millisecond; wait < g.env.opts.TickInterval && l.alarm != due {
		l.alarm = due
		g.env.after(wait, g.in.signal)
	}
}

// gathers says whether what is pending waits for more, or for entries in flight to be applied. A little may follow a few entries at
// once. Behind much, as much has to be there: it then takes each node one read and one sync, and at least half of all is under way.
// Not so where the leader is alone: nobody reads, and its log gathers by itself.
func (l *leadership) gathers(alone bool) bool {
	busy := !alone && l.entriesBytes >= busyBytes && len(l.control) == 0
	return l.entries >= entriesInFlight && l.bytes < entryBytes || busy && l.bytes < min(l.entriesBytes, entryBytesMax)
}

// pack makes entries of all that is pending, unless that gathers.
func (g *Group) pack() {
	l := g.lead
	if l.gathers(g.members.alone()) || g.awaitsClocks() {
		return
	}
	for g.lead == l {
		if len(l.control) == 0 && len(l.pending) == 0 || l.entriesBytes > windowBytes {
			return
		}
		if g.env.readOnly() != nil {
			return
		}
		data, n := g.fill()
		if err := g.propose(data); err != nil {
			if !errors.Is(err, raft.ErrProposalDropped) {
				g.logger.Warn("raft refused an entry", "error", err)
			}
			return
		}
		g.packed(len(data), n)
	}
}

// dataToCome is what raft is given in the place of an entry's data, of which it copies whatever it is given and reads nothing. No entry
// is that short.
var dataToCome = []byte{0}

// propose hands an entry to raft. The data are raft's and the log's from then on.
func (g *Group) propose(data []byte) error {
	err := g.raw.Propose(dataToCome)
	if err == nil {
		g.proposed = append(g.proposed, data)
	}
	return err
}

// complete gives the entries that raft has taken since the last Ready their data, ahead of all that becomes of them.
func (g *Group) complete(entries []*pb.Entry) {
	for _, e := range entries {
		if len(g.proposed) > 0 && e.GetType() == pb.EntryNormal && len(e.Data) == len(dataToCome) {
			e.Data, g.proposed = g.proposed[0], g.proposed[1:]
		}
	}
	if len(g.proposed) > 0 {
		panic("raft has lost an entry between its proposal and the next Ready")
	}
	g.proposed = nil
}

// fill encodes control commands and the first n pending batches as one entry.
func (g *Group) fill() (data []byte, n int) {
	l, codec := g.lead, &g.env.opts.Codec
	stamp := g.last.stamp
	if !g.standby {
		stamp = g.stampNow()
	}
	if len(l.control) == 0 && codec.inPlace(&l.pending[0]) {
		return codec.entryOf(&l.pending[0], stamp), 1
	}
	size := 2*batchHeadBytes + len(l.control)
	for n < len(l.pending) && size < entryBytes && !codec.inPlace(&l.pending[n]) {
		next := batchHeadBytes + len(l.pending[n].commands)
		if n > 0 && size+next > entryBytesMax {
			break
		}
		size += next
		n++
	}
	b := codec.AppendHeader(make([]byte, 0, size), stamp)
	if len(l.control) > 0 {
		b = codec.AppendBatch(b, g.env.self, 0, 0, l.control)
	}
	for _, p := range l.pending[:n] {
		b = codec.AppendBatch(b, p.node, p.incarnation, p.seq, p.commands)
	}
	return b, n
}

// packed: raft has the entry of the first n pending batches.
func (g *Group) packed(bytes, n int) {
	l := g.lead
	l.entries++
	l.entriesBytes += bytes
	for _, p := range l.pending[:n] {
		l.bytes -= len(p.commands)
	}
	l.pending = slices.Delete(l.pending, 0, n)
	l.control = nil
}
