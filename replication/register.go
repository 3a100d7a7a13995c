package replication

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"

	"go.etcd.io/raft/v3"

	"github.com/understudy-mq/understudy/internal/invariant"
	"github.com/understudy-mq/understudy/replication/transport"
)

// registration is the state of this node's registration in a group, which it needs to submit
// batches.
//
// The node starts unregistered, and sends NodeUp with its nonce until the group's state shows that
// nonce. It is then registered until unregister is called, which chooses a new nonce and starts
// over.
type registration struct {
	// nonce is the random value sent in NodeUp, and is never 0. It does not change while the node is
	// registered. A nonce is never reused, so a late NodeUp cannot revive a lost registration.
	nonce uint64
	// incarnation is the number that the group has given this registration, or 0 while the node is
	// not registered.
	//
	// Invariant: the submitter accepts commands only while incarnation is not 0.
	incarnation uint64
	asked       bool // a NodeUp was sent since the start or the last loss of a registration
	waited      int  // the ticks since the last NodeUp, or since the last loss of a registration

	// index and term are the newest entry at which the registration was observed, and the group's
	// term then. They outlast a lost registration. index decreases only together with a rise of the
	// term, after the group has lost entries.
	index, term uint64

	// down is this node's newest incarnation that is known to be marked down, and askedDown is its
	// value at the last NodeUp. If they differ, that NodeUp may have been applied and ended unseen,
	// so the next one needs a new nonce.
	down, askedDown uint64

	fedAt       uint64 // the last tick at which the feed delivered a frame, or none was expected
	restartedAt uint64 // the last tick at which the feed was requested again after a gap
	lost        bool   // the loss of a registration was logged, and the next one was not yet
	writable    bool   // the node could submit at some tick since it chose the nonce
}

func (r *registration) renew() {
	*r = registration{nonce: nonce(), lost: r.lost, index: r.index, term: r.term, down: r.down}
}

// nonce returns a random number other than 0.
func nonce() uint64 {
	var b [8]byte
	rand.Read(b[:])
	return binary.LittleEndian.Uint64(b[:]) | 1
}

// tickRegistration repeats an unanswered NodeUp, and gives up the registration after two election
// timeouts without a leader. Clients are then closed and their queued commands dropped, so that
// none is applied long after the disconnect. Commands already sent to a leader may still be
// applied, but none of them was confirmed.
func (g *Group) tickRegistration() {
	t := g.env.opts.ElectionTicks
	if g.contact > 2*t && g.me.incarnation != 0 {
		g.unregister(fmt.Sprintf("group %d has had no leader for %v: this node cannot reach a quorum", g.id, 2*g.env.electionTime()),
			ErrUnregistered)
	}
	g.me.waited++
	if g.me.incarnation == 0 && g.me.waited >= t {
		g.askRegistration()
	}
}

// unregisterIfCutOff gives up the registration once the transport has cut this node off from all other voters. A leader
// would otherwise keep its clients waiting until Raft deposes it, and for two more election timeouts.
func (g *Group) unregisterIfCutOff(gone uint64) {
	if g.me.incarnation == 0 || !g.members.votes(gone) {
		return
	}
	for _, id := range g.members.ids() {
		if id != g.env.self && g.members.votes(id) && !g.env.cutOff(id) {
			return
		}
	}
	g.unregister(fmt.Sprintf("no data passes to the voters of group %d: this node cannot reach a quorum", g.id), ErrUnregistered)
}

// askRegistration sends NodeUp to the leader, if there is one and it is needed.
func (g *Group) askRegistration() {
	hasData := !g.blank && g.members.member(g.env.self)
	usesFeed := g.remote() && g.wanted
	// A candidate that cannot store its vote ignores the leader of the earlier term, and a rebuild ignores a new leader. Unless
	// the node asks all others, its former registration stays, and its sessions keep their deliveries until the disk recovers.
	asksAll := (g.leader == 0 || g.rebuilding) && g.env.diskWatchdog.blocksWrites(uint64(g.env.opts.ElectionTicks))
	if g.standby || (g.leader == 0 && !asksAll) || g.me.incarnation != 0 || (!hasData && !usesFeed) {
		return
	}
	if g.system() && g.env.readOnly() != nil { // a new registration would clear the node's disk alarm
		return
	}
	if g.me.asked && g.me.down != g.me.askedDown { // the last NodeUp may have been applied and marked down already
		g.me.nonce = nonce()
	}
	g.me.asked = true
	g.me.waited = 0
	g.me.askedDown = g.me.down
	nodeUp := g.env.opts.Codec.NodeUp(g.id, g.env.self, g.me.nonce)
	if !asksAll {
		g.sendControl(nodeUp)
		return
	}
	for _, id := range g.watching() { // the leader may have joined the group since the last change that this node knows of
		g.forwardTo(id, forward{commands: nodeUp})
	}
}

// registered takes the node's own registration from a report. Without a replica the local machine
// is empty, and only the leader's bulletins and feed know the registration.
func (g *Group) registered(r *report) {
	if g.remote() {
		return
	}
	if me, known := r.node(g.env.self); known {
		g.registration(r.index, r.term, me)
	}
}

// registration updates this node's registration from me, the group's record of it as of an entry.
// The record shows a new registration, more applied batches, or a loss. Outdated records are
// ignored, because the replica, bulletins and the feed may overtake each other.
func (g *Group) registration(index, term uint64, me registered) {
	if index < g.me.index && term <= g.me.term { // in a later term the index may be lower, if entries were lost; see doubt
		return
	}
	g.me.index = index
	g.me.term = max(term, g.term)
	if me.nonce == 0 {
		g.me.down = me.incarnation
	}
	switch {
	case me.nonce == g.me.nonce && g.me.incarnation == 0:
		g.me.incarnation = me.incarnation
		g.flight = nil
		g.me.fedAt = g.ticks
		if g.remote() {
			g.beginFeed(index)
		}
		g.submits.register(me.seq)
		g.tellRegistered()
		if f := g.env.opts.Observer.Registered; f != nil {
			f(g.id, me.incarnation)
		}
	case g.me.incarnation == 0:
	case me.nonce == 0:
		g.unregister("this node was declared down by the leader, whose log has the reason", ErrUnregistered)
		g.askRegistration()
	case me.nonce != g.me.nonce:
		g.unregister("another process has registered under this node's id", ErrUnregistered)
		g.askRegistration()
	default:
		g.landed(me.seq)
	}
}

// tellRegistered logs a new registration, at info level if a loss was logged before.
func (g *Group) tellRegistered() {
	level := slog.LevelDebug
	if g.me.lost {
		level = slog.LevelInfo
	}
	g.me.lost = false
	g.logger.Log(context.Background(), level, "in service", "incarnation", g.me.incarnation)
}

// landed releases this node's batches up to the sequence number seq, which have been applied.
func (g *Group) landed(seq uint64) {
	n := 0
	for n < len(g.flight) && g.flight[n].seq <= seq {
		n++
	}
	if n == 0 {
		return
	}
	invariant.Check(g.flight[n-1].seq == seq, "the group has applied a batch that this node has not sent")
	g.submits.applied(g.flight[:n])
	rest := copy(g.flight, g.flight[n:])
	clear(g.flight[rest:])
	g.flight = g.flight[:rest]
}

// unregister gives up the registration, if there is one, and drops all unapplied batches.
func (g *Group) unregister(reason string, err error) {
	was := g.me.incarnation != 0
	g.me.renew()
	g.flight = nil
	g.submits.close(err)
	g.endFeed()
	if !was {
		return
	}
	g.me.lost = true
	g.logger.Warn("out of service", "reason", reason)
	if f := g.env.opts.Observer.Unregistered; f != nil {
		f(g.id, reason)
	}
}

// expected handles an Expect frame: this node now sends its batches to that leader, starting at the
// given sequence number.
func (g *Group) expected(from uint64, e expectation) {
	if e.term < g.term || e.term < g.target.term {
		return
	}
	g.target = target{leader: from, term: e.term, incarnation: e.incarnation, next: e.seq}
}

// peerUp handles a new connection to a peer, and resends the frames that may have been lost with
// the old one. Batches are never resent on a timeout.
func (g *Group) peerUp(peer uint64) {
	g.remind(peer, false)
	if g.formation != nil {
		g.sendLogEnd(peer, true)
	}
	if g.leader == 0 && g.role != raft.StateLeader {
		g.stand(0)
	}
	if peer == g.leader {
		g.askRegistration()
		g.requestFeed(true)
	}
	g.sendBulletins(func(id uint64) bool { return id == peer })
	if peer == g.target.leader {
		g.target.next = 0
	}
	if g.lead != nil && g.lead.ready {
		g.tell(peer)
	}
}

// pump takes the batches that are due from the submitter and sends them to the leader. On the
// leader it also proposes the pending commands.
func (g *Group) pump() {
	g.taken = g.submits.take(g.taken[:0])
	g.flight = append(g.flight, g.taken...)
	clear(g.taken)
	g.sendFlight()
	if !g.rebuilding {
		g.beginRound()
	}
	if g.lead != nil {
		g.sendDelayed()
		g.proposeTick()
		g.packReplays()
		g.pack()
	}
}

func (g *Group) sendFlight() {
	t := &g.target
	if len(g.flight) == 0 || t.leader == 0 || t.term < g.term || t.incarnation != g.me.incarnation {
		return
	}
	first := g.flight[0].seq
	t.next = max(t.next, first)
	for i := t.next - first; i < uint64(len(g.flight)); i++ {
		if !g.sendBatch(t.leader, &g.flight[i]) {
			return
		}
		t.next++
	}
}

func (g *Group) sendBatch(to uint64, b *batch) bool {
	b.sent++
	f := forward{incarnation: g.me.incarnation, seq: b.seq, commands: b.commands, relaxed: b.relaxed && g.relaxes()}
	if to == g.env.self {
		if b.sent == 1 { // a resent batch's buffer may be an entry of an earlier term, and must not be overwritten
			f.roomy = b.roomy
		}
		g.takeForward(to, f)
		return true
	}
	return g.env.network.Send(to, transport.Frame{Kind: transport.Batch, Group: g.id, Payload: f.head(), Rest: f.rest()})
}

// node returns a node's registration from the report.
func (r *report) node(id uint64) (registered, bool) {
	for _, l := range r.nodes {
		if l.node == id {
			return l, true
		}
	}
	return registered{}, false
}
