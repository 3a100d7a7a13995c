package replication

import (
	"cmp"
	"encoding/binary"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/replication/transport"
)

// A node has a Group for each of the cluster's groups, whether or not it has a replica. Without
// one, the group is remote: its Raft state has only a term, and the leader's bulletins supply the
// status. Submit, Control, Replay and Committed work as on a follower.

const (
	// remoteFlag marks the group id of the frames below.
	remoteFlag = 1 << 62
	// bulletinTicks is the interval of bulletins to registered nodes, and of their feed requests.
	bulletinTicks = 5
	// idleBulletinTicks is the interval of bulletins to the other nodes.
	idleBulletinTicks = 2 * bulletinTicks
)

// The first byte of a frame with remoteFlag.
const (
	frameBulletin = iota + 1
	frameFeedRequest
	frameFeed
	frameLogEnd
	frameTerm
	frameReminder
	frameAskTestimony
	frameTestimony
	frameAbsent
)

func (g *Group) sendRemote(to uint64, urgent bool, payload []byte, rest ...[]byte) bool {
	return g.env.network.Send(to, transport.Frame{
		Kind:    transport.Retained,
		Group:   g.id | remoteFlag,
		Urgent:  urgent,
		Payload: payload,
		Rest:    rest,
	})
}

// receiveRemote takes a frame with remoteFlag. It is safe from any goroutine.
func (g *Group) receiveRemote(from uint64, payload []byte) error {
	r := reader{b: slices.Clone(payload)}
	switch r.octet() {
	case frameBulletin:
		b, err := decodeBulletin(&r)
		if err == nil {
			g.in.put(event{kind: eventCall, from: from, size: len(payload), call: func(g *Group) { g.takeBulletin(from, b) }})
		}
		return err
	case frameFeedRequest:
		q, err := decodeFeedRequest(&r)
		if err == nil {
			g.apply.put(work{feed: func() error {
				g.apply.buffers.serve(from, q)
				return nil
			}})
		}
		return err
	case frameFeed:
		f, err := decodeFeedFrame(&r, g.env.self)
		if err == nil {
			g.queueFeed(f, len(payload))
		}
		return err
	case frameLogEnd:
		return g.receiveLogEnd(from, &r)
	case frameTerm:
		return g.receiveTerm(from, &r)
	case frameReminder:
		return g.receiveReminder(from, &r)
	case frameAskTestimony:
		g.in.put(event{kind: eventCall, from: from, call: func(g *Group) { g.sendTestimony(from) }})
	case frameTestimony:
		return g.receiveTestimony(from, &r)
	case frameAbsent:
		g.in.put(event{kind: eventCall, from: from, call: func(g *Group) { g.noteAbsent(from) }})
	}
	return nil // from a newer version
}

// reportAbsent answers a frame for a group that this running node has not opened, as after the loss of its data. The leader
// would otherwise take the node for alive, and its former process's sessions would keep their deliveries.
func (n *Node) reportAbsent(to uint64, f transport.Frame) {
	isReport := f.Group&remoteFlag != 0 && len(f.Payload) > 0 && f.Payload[0] == frameAbsent
	if system := n.Group(n.opts.Groups[0]); system != nil && !isReport {
		system.env.network.Send(to, transport.Frame{Kind: transport.Retained, Group: f.Group | remoteFlag, Payload: []byte{frameAbsent}})
	}
}

func (g *Group) noteAbsent(node uint64) {
	if g.lead != nil && g.lead.nodes[node] != nil {
		n := g.lead.nodes[node]
		n.absentUntil = g.env.mono()
		n.absentSince = cmp.Or(n.absentSince, n.absentUntil)
	}
}

// bulletin is a leader's description of its group, for a node that is not a voter.
type bulletin struct {
	term, index uint64 // the leader's last applied entry, which belongs to its own term
	print       uint64
	position    uint64
	standby     bool
	yours       registered // the receiver's registration
	members     membership
	summary     []byte // the result of Options.Summary
	relaxes     bool   // the group has the confirmed class
}

func (b *bulletin) encode(members []byte) []byte {
	out := []byte{frameBulletin}
	for _, n := range []uint64{b.term, b.index, b.print, b.position, bit(b.standby), b.yours.incarnation, b.yours.nonce, b.yours.seq} {
		out = binary.AppendUvarint(out, n)
	}
	out = appendBytes(appendBytes(out, members), b.summary)
	if b.relaxes {
		out = append(out, 1)
	}
	return out
}

// decodeBulletin ignores trailing bytes, so that a later release can add fields.
func decodeBulletin(r *reader) (b *bulletin, err error) {
	b = &bulletin{term: r.uvarint(), index: r.uvarint(), print: r.uvarint(), position: r.uvarint(), standby: r.uvarint() != 0}
	b.yours = registered{incarnation: r.uvarint(), nonce: r.uvarint(), seq: r.uvarint()}
	b.members, err = decodeMembership(r.bytes())
	if b.summary = r.bytes(); err != nil || r.failed {
		return nil, errFrame
	}
	b.relaxes = len(r.b) > 0 && r.octet() == 1
	return b, nil
}

func bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}

// sendBulletins sends a bulletin to each non-voter of the cluster for which the filter returns
// true. A membership change takes effect before it is applied, so no bulletins are sent in between.
func (g *Group) sendBulletins(to func(node uint64) bool) {
	if g.lead == nil || !g.lead.ready || g.system() || g.last.index < g.changedAt {
		return
	}
	var members []byte
	for _, id := range g.env.cluster.Load().ids {
		if id == g.env.self || g.members.voter(id) || !to(id) {
			continue
		}
		if members == nil {
			members = g.members.encode()
		}
		b := bulletin{
			term:     g.term,
			index:    g.last.index,
			print:    g.last.print,
			position: g.last.position,
			standby:  g.standby,
			summary:  g.last.summary,
			relaxes:  g.last.relaxes,
		}
		b.yours, _ = g.last.node(id)
		g.sendRemote(id, true, b.encode(members))
	}
}

// tellNews sends bulletins at once after an election and after a membership change.
func (g *Group) tellNews() {
	if l := g.lead; l.ready && l.announced <= g.changedAt && g.last.index >= g.changedAt {
		l.announced = g.changedAt + 1
		g.sendBulletins(func(uint64) bool { return true })
	}
}

func (g *Group) tickBulletins() {
	if g.ticks%bulletinTicks == 0 {
		g.sendBulletins(func(id uint64) bool { return g.ticks%idleBulletinTicks == 0 || g.lead.nodes[id] != nil })
	}
}

func (g *Group) takeBulletin(from uint64, b *bulletin) {
	if g.err != nil || g.rebuilding {
		return
	}
	if b.term < g.term {
		g.reportTerm(from, b)
		return
	}
	member := b.members.member(g.env.self)
	if !member || g.remote() {
		g.hearOf(from, b.term)
	}
	if old := g.bulletin; old != nil && b.term == old.term && b.index < old.index {
		return
	}
	if !g.remote() {
		if !member && !slices.Contains(b.members.removed, g.env.self) {
			g.vacate(b)
		}
		return
	}
	g.bulletin = b
	g.standby = b.standby
	g.newest.Store(b)
	if b.yours.nonce != 0 && !g.wanted { // an earlier process is still registered; register anew to end its sessions
		g.use()
	}
	if !b.standby {
		g.registration(b.index, b.term, b.yours)
	} else if g.me.incarnation != 0 {
		g.unregister(reasonStandby, ErrUnregistered)
	}
}

// hearOf makes Raft follow a leader that sends this node no Raft messages, by passing it a
// heartbeat in that leader's name.
func (g *Group) hearOf(leader, term uint64) {
	g.contact = 0
	if g.leader != leader || g.term != term {
		g.injectRaft(&pb.Message{Type: pb.MsgHeartbeat.Enum(), From: new(leader), To: new(g.env.self), Term: new(term)})
	}
}

// refusesEntries rejects a leader's entries if this node has discarded its replica, and reports
// whether it did. The node no longer has the state that the entries continue, and the rejection
// makes the leader send a snapshot.
func (g *Group) refusesEntries(from uint64, m *pb.Message) bool {
	if m.GetType() != pb.MsgApp || g.last.index == 0 || m.GetTerm() < g.term {
		return false
	}
	g.hearOf(from, m.GetTerm())
	g.sendRaft(&pb.Message{
		Type:   pb.MsgAppResp.Enum(),
		From:   new(g.env.self),
		To:     new(from),
		Term:   m.Term,
		Index:  m.Index,
		Reject: new(true),
	})
	return true
}

// tickRemote forgets a silent leader, which Raft does only for voters.
func (g *Group) tickRemote() {
	if g.remote() && g.leader != 0 && g.contact > 2*g.env.opts.ElectionTicks {
		_ = g.raw.ForgetLeader() // ForgetLeader fails only with lease-based reads, which are off
	}
}

// remote reports whether this node has no replica.
func (g *Group) remote() bool { return len(g.members.raft.GetVoters()) == 0 }

func (g *Group) system() bool { return g.id == g.env.opts.Groups[0] }

// HasReplica reports whether this node has the group's state. Safe from any goroutine.
func (g *Group) HasReplica() bool { return g.hasReplica.Load() }

// Summary returns the last result of Options.Summary that the leader sent while this node had no
// replica, and the index of the entry that it describes. The index is 0 if none was sent. Safe from
// any goroutine.
func (g *Group) Summary() (summary []byte, index uint64) {
	if b := g.newest.Load(); b != nil {
		return b.summary, b.index
	}
	return nil, 0
}

// Seen returns the last entry of which this node has learnt from a bulletin or its feed, or 0. Safe
// from any goroutine.
func (g *Group) Seen() uint64 {
	index := g.apply.feed.cursor.Load()
	if b := g.newest.Load(); b != nil {
		return max(index, b.index)
	}
	return index
}

// Use makes this node register in the group from now on, even without a replica.
// Observer.Registered follows. Safe from any goroutine.
func (g *Group) Use() { g.in.put(event{kind: eventCall, call: (*Group).use}) }

func (g *Group) use() {
	if !g.wanted {
		g.wanted = true
		g.askRegistration()
	}
}
