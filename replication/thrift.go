package replication

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A step that waits for no sync spends most of its time on messages between nodes. The leader
// therefore sends relaxed entries and rounds of the read index at once only to a quorum, and to the
// followers whose clients may wait for them. It delays the messages to the others, and merges them.
// To Raft that is only a slower network.

const (
	thriftDelay = 2 * time.Millisecond // the longest delay of a message
	thriftBytes = 16 << 10             // a message with more data is not delayed
	quickAnswer = time.Millisecond     // the quorum consists of followers that answer within this time

	// A follower has waiting clients for these times after it has sent a batch, or asked for the read index.
	waitsAfterBatch = 5 * time.Second
	waitsAfterRead  = 100 * time.Millisecond
)

// thrift is a leader's state for delaying messages.
type thrift struct {
	followers map[uint64]*recipient
	relaxed   bool          // the leader's newest entry is relaxed
	due       time.Duration // when the delayed messages must leave; 0 if there are none
}

// recipient is the leader's knowledge of another member, with the messages that are delayed for it.
type recipient struct {
	waitsUntil time.Duration
	asked      bool          // a message that needs an answer has none yet
	askedAt    time.Duration // when the oldest such message was sent
	quick      bool          // the last answer came within quickAnswer

	doubtfulUntil uint64 // the tick until which the member counts as doubtful

	entries, heartbeat *pb.Message // nil for none
}

func (t *thrift) follower(id uint64) *recipient {
	f := t.followers[id]
	if f == nil {
		f = new(recipient)
		t.followers[id] = f
	}
	return f
}

func (f *recipient) isQuick(now time.Duration) bool {
	return f.quick && (!f.asked || now-f.askedAt < quickAnswer)
}

// noteWaiting records that a node's clients may wait for commits during the next while.
func (g *Group) noteWaiting(node uint64, while time.Duration) {
	if node != g.env.self {
		f := g.lead.thrift.follower(node)
		f.waitsUntil = max(f.waitsUntil, g.env.mono()+while)
	}
}

// noteAnswer records that a follower has answered an append or a heartbeat.
func (g *Group) noteAnswer(node uint64) {
	if f := g.lead.thrift.followers[node]; f != nil && f.asked {
		f.asked = false
		f.quick = g.env.mono()-f.askedAt < quickAnswer
	}
}

// sendThriftily is sendRaft for a leader, which may delay the message.
func (g *Group) sendThriftily(m *pb.Message) bool {
	t, now := &g.lead.thrift, g.env.mono()
	f := t.follower(m.GetTo())
	slot, waits := &f.entries, g.mayDelayAppend(m, f, now)
	switch m.GetType() {
	case pb.MsgApp:
		if f.entries != nil && !continues(f.entries, m) {
			g.sendNow(f, f.entries, now) // Raft notices a loss at the next message
		} else if f.entries != nil {
			m = merged(f.entries, m)
		}
	case pb.MsgHeartbeat:
		slot, waits = &f.heartbeat, len(m.GetContext()) > 0 && !g.inQuorum(m.GetTo(), now)
	default:
		return g.sendRaft(m)
	}
	if !waits {
		*slot = nil
		return g.sendNow(f, m, now)
	}
	*slot = m
	if t.due == 0 {
		t.due = now + thriftDelay
		g.env.after(thriftDelay, g.in.signal)
	}
	return true
}

// mayDelayAppend reports whether no client is likely to wait for an append.
func (g *Group) mayDelayAppend(m *pb.Message, f *recipient, now time.Duration) bool {
	if !g.lead.thrift.relaxed || now < f.waitsUntil {
		return false
	}
	bytes := 0
	for _, e := range m.GetEntries() {
		bytes += len(e.GetData())
		if bytes > thriftBytes || g.needsSync(e) {
			return false
		}
	}
	return len(m.GetEntries()) == 0 || !g.inQuorum(m.GetTo(), now)
}

// inQuorum reports whether the leader needs a member for a quick quorum. It prefers the followers
// with waiting clients, which get the entries anyway. Without enough quick followers it needs all.
func (g *Group) inQuorum(id uint64, now time.Duration) bool {
	voters := g.members.raft.GetVoters()
	if g.members.joint() {
		return true
	}
	missing := len(voters) / 2
	for _, waiting := range [...]bool{true, false} {
		for _, voter := range voters {
			f := g.lead.thrift.followers[voter]
			if missing == 0 || f == nil || !f.isQuick(now) || (now < f.waitsUntil) != waiting {
				continue
			}
			if voter == id {
				return true
			}
			missing--
		}
	}
	return missing > 0
}

// continues reports whether an append begins where an earlier one ends.
func continues(earlier, m *pb.Message) bool {
	return m.GetTerm() == earlier.GetTerm() && m.GetIndex() == earlier.GetIndex()+uint64(len(earlier.GetEntries()))
}

// merged extends an append by the entries and the commit index of one that continues it.
func merged(earlier, m *pb.Message) *pb.Message {
	if len(earlier.GetEntries()) == 0 {
		return m
	}
	earlier.Entries = slices.Concat(earlier.GetEntries(), m.GetEntries()) // the slices may belong to Raft's log
	earlier.Commit = m.Commit
	return earlier
}

func (g *Group) sendNow(f *recipient, m *pb.Message, now time.Duration) bool {
	if !f.asked && (m.GetType() == pb.MsgHeartbeat || len(m.GetEntries()) > 0) {
		f.asked = true
		f.askedAt = now
	}
	return g.sendRaft(m)
}

// sendDelayed sends the delayed messages that are due, or that clients now wait for.
func (g *Group) sendDelayed() {
	t := &g.lead.thrift
	if t.due == 0 {
		return
	}
	now := g.env.mono()
	all := now >= t.due
	for _, ids := range [...][]uint64{g.members.raft.GetVoters(), g.members.raft.GetLearners()} {
		for _, id := range ids {
			if f := t.followers[id]; f != nil && (all || now < f.waitsUntil) {
				g.sendDelayedTo(f, all, now)
			}
		}
	}
	if all {
		t.due = 0
	}
}

func (g *Group) sendDelayedTo(f *recipient, all bool, now time.Duration) {
	if f.entries != nil {
		g.sendNow(f, f.entries, now)
		f.entries = nil
	}
	if f.heartbeat != nil && all {
		g.sendNow(f, f.heartbeat, now)
		f.heartbeat = nil
	}
}
