package replication

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// inquiryTicks is the time after which an unanswered read-index request is presumed lost, and
// repeated.
const inquiryTicks = 3

// inquiry is a call of Committed that waits for the commit index.
type inquiry struct {
	ctx    context.Context
	round  uint64 // the first read-index round that starts after the call, and so may answer it
	answer func(index uint64)
}

// inquiries tracks the waiting calls of Committed, and the read-index rounds that answer them.
type inquiries struct {
	life    uint64    // random id of this process, so that responses to an earlier process are ignored
	round   uint64    // the number of the latest round
	begun   uint64    // the tick at which the latest round began
	due     bool      // another round must be started
	waiting []inquiry // sorted by round

	alone atomic.Uint64 // the result of AloneSince; 0 for none

	askGoal sync.Once
	goal    atomic.Uint64 // the read index that CaughtUp compares with; 0 until it is known
}

// Committed returns Raft's read index: at the time of the call, no node knew of a committed entry
// beyond it. A majority has confirmed the leader since the call began, so the index covers
// everything that was confirmed to clients before, even if this node was paused or partitioned. Any
// node may call it. Concurrent calls share one exchange of small messages, and nothing is written
// to disk. Without a majority it fails when ctx ends. Safe from any goroutine.
func (g *Group) Committed(ctx context.Context) (uint64, error) {
	answer := make(chan uint64, 1)
	g.in.put(event{kind: eventCall, call: func(g *Group) { g.inquire(ctx, func(index uint64) { answer <- index }) }})
	select {
	case index := <-answer:
		return index, nil
	case <-ctx.Done():
		return 0, fmt.Errorf("group %d: no quorum confirmed the commit index: %w", g.id, ctx.Err())
	}
}

// CaughtUp reports whether this node has applied every entry that was committed before the first
// call. It does not wait: the first call requests the read index. Safe from any goroutine.
func (g *Group) CaughtUp() bool {
	q := &g.inquiries
	q.askGoal.Do(func() {
		g.in.put(event{kind: eventCall, call: func(g *Group) { g.inquire(context.Background(), q.goal.Store) }})
	})
	goal := q.goal.Load()
	return goal != 0 && g.Status().Applied >= goal
}

// AloneSince reports whether this node is known to lead the group as its only member, and returns
// an index beyond which no other node has applied an entry. Once this node has applied that index,
// its state includes everything that any client has seen. Committed renews the knowledge after a
// change of the members. Safe from any goroutine.
func (g *Group) AloneSince() (index uint64, alone bool) {
	index = g.inquiries.alone.Load()
	return index, index != 0
}

// inquire queues answer, to be called once with the result of a read-index round that has not begun
// yet.
func (g *Group) inquire(ctx context.Context, answer func(index uint64)) {
	if g.err != nil {
		return
	}
	q := &g.inquiries
	q.waiting = append(q.waiting, inquiry{ctx: ctx, round: q.round + 1, answer: answer})
	q.due = true
}

// beginRound requests a read index from Raft if calls are waiting. A leader must first have applied
// an entry of its own term. Raft does not check that for a sole voter, and would return an outdated
// index.
func (g *Group) beginRound() {
	q := &g.inquiries
	if !q.due || g.leader == 0 || !g.knowsCommitted() {
		return
	}
	if q.life == 0 {
		q.life = nonce()
	}
	if g.lead != nil && g.soleVoter() && len(g.members.raft.GetLearners()) == 0 {
		status := g.raw.BasicStatus()
		q.alone.Store(status.GetCommit())
	}
	q.due = false
	q.begun = g.ticks
	q.round++
	g.raw.ReadIndex(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, q.life), q.round))
}

// answerVoter answers a follower's request for the read index without a round, if the two nodes are a
// majority, and reports whether it has done so. The follower ignores the answer if it knows a later term.
func (g *Group) answerVoter(from uint64, request *pb.Message) bool {
	if g.lead == nil {
		return false
	}
	g.noteWaiting(from, waitsAfterRead)
	status := g.raw.BasicStatus() // g.lead can be outdated until the next Ready
	majority := len(g.members.raft.GetVoters()) <= 3 && !g.members.joint() && g.members.voter(from) && g.members.voter(g.env.self)
	if !majority || status.RaftState != raft.StateLeader || status.GetTerm() != g.lead.term {
		return false
	}
	g.sendRaft(&pb.Message{
		Type: pb.MsgReadIndexResp.Enum(), From: new(g.env.self), To: new(from), Term: new(g.lead.term),
		Index: new(status.GetCommit()), Entries: request.GetEntries(),
	})
	return true
}

func (g *Group) knowsCommitted() bool { return g.lead == nil || g.lead.ready }

// tickInquiries drops cancelled calls, and schedules another round if the response is overdue. A
// late response to an earlier round is still valid.
func (g *Group) tickInquiries() {
	q := &g.inquiries
	q.waiting = slices.DeleteFunc(q.waiting, func(x inquiry) bool { return x.ctx.Err() != nil })
	q.due = len(q.waiting) > 0 && (q.due || g.ticks-q.begun >= inquiryTicks)
}

// roundEnded passes a read index to the calls that were made before its round began.
func (g *Group) roundEnded(s raft.ReadState) {
	q := &g.inquiries
	if len(s.RequestCtx) != 16 || binary.LittleEndian.Uint64(s.RequestCtx) != q.life {
		return
	}
	round := binary.LittleEndian.Uint64(s.RequestCtx[8:])
	n := 0
	for n < len(q.waiting) && q.waiting[n].round <= round {
		q.waiting[n].answer(s.Index)
		n++
	}
	q.waiting = slices.Delete(q.waiting, 0, n)
}

func (g *Group) soleVoter() bool { return g.members.onlyVoter(g.env.self) }
