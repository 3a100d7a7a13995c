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
	// While entriesInFlight of its entries are unapplied, the leader proposes only full ones.
	entriesInFlight = 4
	busyBytes       = 128 << 10 // from this many unapplied bytes on, the leader makes larger entries; see gathers
	entryBytes      = 256 << 10 // an entry is closed at this size
	entryBytesMax   = 1 << 20   // only an entry with a single batch may be larger
	batchHeadBytes  = 32        // approximate size of a batch's header in an entry
)

// leadership is the leader's state for one term. It is discarded when the term ends.
type leadership struct {
	term  uint64
	since time.Duration // the monotonic time at which this node was elected
	// ready is set once the leader has applied an entry of its own term, and so every batch of
	// earlier terms. That entry is its LeaderUp, or Raft's empty entry on a standby. Until then the
	// leader accepts no batch and answers no read index. It is never cleared.
	ready bool
	// nodes has an intake for each node that the state machine shows as registered. It is empty until
	// ready is set, and on a standby.
	nodes map[uint64]*intake

	// pending has the accepted batches that Raft does not have yet. A batch leaves only when Raft
	// accepts its entry, or when the group becomes a standby.
	//
	// Invariant: the batches of one incarnation of a node are in order and without gaps, and bytes is
	// the total size of all commands in pending.
	pending []arrival
	bytes   int
	control []byte // control commands, which precede the batches in the next entry

	// entries and entriesBytes are the number and size of this leader's entries that are proposed and
	// not yet applied here. They rise with each proposal, and fall with each apply report.
	entries, entriesBytes int
	proposedAt            time.Duration // when the latest entry with batches or control commands was proposed
	// sincePromise counts the entries proposed after the last one that had a command not submitted as
	// relaxed. While entries <= sincePromise, no such entry is unapplied.
	sincePromise int
	replays      replays
	thrift       thrift

	// tickStamp is the timestamp of the Tick that is waiting to be applied, or 0. No other Tick is
	// proposed until an entry with at least this timestamp is applied.
	tickStamp int64
	alarm     int64  // the state machine's deadline (Unix ms) for which a timer was last set
	announced uint64 // 1 + Group.changedAt when bulletins last announced the membership; 0 before that

	commit   uint64 // the commit index at the last tick
	waitedAt uint64 // the tick since which entries have waited at that commit index; 0 if none waits
	slowAt   uint64 // the last tick at which that wait had lasted half an election timeout; 0 if there was none
}

// intake tracks the batch that the leader expects next from one incarnation of a node. A new
// incarnation gets a new intake.
type intake struct {
	incarnation uint64
	// next starts after the node's last applied batch, and advances by one with each accepted batch.
	// It never decreases, because an accepted batch stays pending until Raft has it.
	next uint64
	// told equals next if the node has been told of a gap at that number, and is 0 otherwise. Each
	// gap is therefore answered once.
	told   uint64
	untold bool   // the last Expect frame could not be sent, and is repeated at the next tick
	downAt uint64 // the tick at which the node's NodeDown was last proposed, or 0
	// These are the times of the node's first and last report that it has not opened the group. A single one may be
	// older than this incarnation.
	absentSince, absentUntil time.Duration
}

// arrival is a batch that the leader has accepted from a node.
type arrival struct {
	node uint64
	forward
}

func (g *Group) startLeading() {
	g.lead = &leadership{term: g.term, since: g.env.mono(), nodes: map[uint64]*intake{}}
	g.lead.thrift.followers = map[uint64]*recipient{}
	g.submits.leads.Store(true)
	g.inheritRetained()
	if !g.standby {
		g.takeOffice()
	}
}

// takeOffice queues a new leader's first commands: PossibleLoss if it may lack committed entries,
// and LeaderUp. A standby's leader calls it at the promotion.
func (g *Group) takeOffice() {
	if report := g.env.opts.Codec.PossibleLoss; report != nil && !g.system() && g.mayHaveLost() {
		g.lead.control = append(g.lead.control, report()...)
	}
	g.lead.control = append(g.lead.control, g.env.opts.Codec.LeaderUp(g.env.self, g.term)...)
	g.tickClock()
}

func (g *Group) stopLeading() {
	if g.lead == nil {
		return
	}
	g.lead = nil
	g.inquiries.alone.Store(0)
	g.submits.leads.Store(false)
	g.snapshots.drop()
	g.failWaiters()
}

// takeForward accepts a node's batch if it is the next in sequence. A duplicate is ignored. A gap
// is answered once, with the expected number.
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
	g.noteWaiting(from, waitsAfterBatch)
	n.next++
	n.told = 0
	l.pending = append(l.pending, arrival{from, f})
	l.bytes += len(f.commands)
}

// tell sends a node the sequence number that the leader expects next.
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
	// Use the bulk connection, because tell is repeated when that one reconnects.
	n.untold = !g.env.network.Send(node, transport.Frame{Kind: transport.Expect, Group: g.id, Payload: e.encode()})
}

// leadApplied updates the leader's state from an apply report: its unapplied entries, its
// readiness, and the registered nodes.
func (g *Group) leadApplied(r *report) {
	l := g.lead
	l.ready = l.ready || (g.standby && r.term == l.term) // a standby has no LeaderUp, only Raft's empty entry
	if r.leadTerm == l.term {
		l.ready = true
		l.entries = max(0, l.entries-r.entries)
		l.entriesBytes = max(0, l.entriesBytes-r.bytes)
	}
	if l.tickStamp != 0 && r.stamp >= l.tickStamp {
		l.tickStamp = 0
	}
	g.tellNews()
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
			g.sendBulletins(func(id uint64) bool { return id == at.node })
		}
	}
}

// tickLead proposes NodeDown for nodes that are unreachable or no longer members, and repeats
// Expect frames that could not be sent.
func (g *Group) tickLead() {
	l := g.lead
	if g.env.readOnly() != nil {
		g.giveWay() // even if not ready: with a full disk it never applies its LeaderUp
	}
	g.tickBulletins()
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
		member := g.members.member(id) || (slices.Contains(g.env.cluster.Load().ids, id) && !slices.Contains(g.members.removed, id))
		absent := n.absentUntil-n.absentSince > 3*t
		if !silent && !absent && member {
			continue
		}
		if n.downAt == 0 || g.ticks-n.downAt > uint64(g.env.opts.ElectionTicks) {
			n.downAt = g.ticks
			reason := "unreachable"
			if !member {
				reason = "no longer a member"
			} else if absent {
				reason = "it has restarted, and does not know this group"
			}
			g.logger.Warn("declaring a node down", "node", id, "reason", reason)
			l.control = append(l.control, g.env.opts.Codec.NodeDown(id, n.incarnation)...)
		}
	}
}

// proposeTick proposes Tick when the state machine's next deadline has passed. It sets a timer if
// the deadline falls before the node's next tick.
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

// gathers reports whether the pending batches should wait for more, to share an entry. While few
// entries are unapplied, they do not wait. With busyBytes unapplied, they wait until as many bytes
// are pending as are unapplied: each follower then needs one read and one sync for them, and at
// least half of the data is still in flight. That second rule does not apply to a leader without
// followers (alone), because its log batches writes by itself.
func (l *leadership) gathers(alone bool, now time.Duration) bool {
	if l.entriesBytes < spacedBytes && l.entries < spacedInFlight && now-l.proposedAt >= flightSpacing {
		return false
	}
	busy := !alone && l.entriesBytes >= busyBytes && len(l.control) == 0
	if busy && l.bytes < min(l.entriesBytes, entryBytesMax) {
		return true
	}
	return l.entries >= entriesInFlight && l.bytes < entryBytes
}

// pack proposes all pending commands as entries, unless they should wait.
func (g *Group) pack() {
	l := g.lead
	if l.gathers(g.members.alone(), g.env.mono()) || g.awaitsClocks() {
		return
	}
	for g.lead == l {
		if (len(l.control) == 0 && len(l.pending) == 0) || l.entriesBytes > windowBytes {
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

// dataToCome is a placeholder for an entry's data, which Raft would copy but never reads. No real
// entry is this short.
var dataToCome = []byte{0}

// propose proposes an entry. Raft and the log own data afterwards.
func (g *Group) propose(data []byte) error {
	err := g.raw.Propose(dataToCome)
	if err == nil {
		g.proposed = append(g.proposed, data)
		g.lead.thrift.relaxed = g.last.relaxes && g.isRelaxed(data)
	}
	return err
}

// complete replaces the placeholders of newly proposed entries with their data. It must run before
// anything else uses a Ready.
func (g *Group) complete(entries []*pb.Entry) {
	for _, e := range entries {
		if len(g.proposed) > 0 && e.GetType() == pb.EntryNormal && len(e.Data) == len(dataToCome) {
			e.Data = g.proposed[0]
			g.proposed = g.proposed[1:]
		}
	}
	if len(g.proposed) > 0 {
		panic("raft has lost an entry between its proposal and the next Ready")
	}
	g.proposed = nil
}

// fill encodes the control commands and the first n pending batches as one entry.
func (g *Group) fill() (data []byte, n int) {
	l, codec := g.lead, &g.env.opts.Codec
	stamp := g.last.stamp
	if !g.standby {
		stamp = g.stampNow()
	}
	if len(l.control) == 0 && codec.inPlace(&l.pending[0]) {
		return codec.entryOf(&l.pending[0], g.appendHeader(make([]byte, 0, headroom), stamp, 1)), 1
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
	b := g.appendHeader(make([]byte, 0, size), stamp, n)
	if len(l.control) > 0 {
		b = codec.AppendBatch(b, g.env.self, 0, 0, l.control)
	}
	for _, p := range l.pending[:n] {
		b = codec.AppendBatch(b, p.node, p.incarnation, p.seq, p.commands)
	}
	return b, n
}

// packed records that Raft has accepted the entry with the first n pending batches.
func (g *Group) packed(bytes, n int) {
	l := g.lead
	l.entries++
	l.sincePromise++
	if l.promises(n) {
		l.sincePromise = 0
	}
	l.entriesBytes += bytes
	l.proposedAt = g.env.mono()
	for _, p := range l.pending[:n] {
		l.bytes -= len(p.commands)
	}
	l.pending = slices.Delete(l.pending, 0, n)
	l.control = nil
}
