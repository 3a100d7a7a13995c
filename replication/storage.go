package replication

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/understudy-mq/understudy/replication/log"
	"github.com/understudy-mq/understudy/replication/transport"
)

// firstIndex and firstTerm identify a new group's initial state. It holds only the membership, and
// every founding member writes it identically.
const firstIndex, firstTerm = 1, 1

var errDamage = errors.New("entries are missing")

func errOrDamage(err error) error {
	if err != nil {
		return err
	}
	return errDamage
}

// storage wraps the log for Raft, and raises the initial commit index to the applied index. The
// stored commit index may be lower, because it is written lazily.
type storage struct {
	GroupLog
	group   *Group
	applied uint64
}

func (s storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	hard, conf, err := s.GroupLog.InitialState()
	if err != nil {
		return nil, nil, err
	}
	if hard.GetCommit() < s.applied {
		hard = &pb.HardState{Term: new(hard.GetTerm()), Vote: new(hard.GetVote()), Commit: new(s.applied)}
	}
	return hard, conf, nil
}

// bootstrap writes the initial membership if the group has no data. Every founding member writes
// the same, so it need not be proposed. A crash between the writes to the state machine and the log
// is repaired at the next start.
func (g *Group) bootstrap(founding bool) error {
	o := g.env.opts
	applied, _ := g.machine.Applied()
	last, err := g.log.LastIndex()
	if err != nil {
		return fmt.Errorf("read the log's end: %w", err)
	}
	first, _ := g.log.FirstIndex()
	interrupted := applied >= first && (g.machine.Conf() == nil || applied == firstIndex) // a crash interrupted rebuild
	if interrupted || (last == 0 && applied > firstIndex && o.Seeded) {
		return g.beginAfter(applied)
	}
	if last != 0 || applied > firstIndex || o.Join || !founding {
		return nil
	}
	if err := g.machine.ApplyConf(firstIndex, firstTerm, firstMembership(o.Peers).encode()); err != nil {
		return fmt.Errorf("write the first membership: %w", err)
	}
	return g.beginAfter(firstIndex)
}

// beginAfter resets the log, so that it starts after the state machine's applied index.
func (g *Group) beginAfter(index uint64) error {
	_, term := g.machine.Applied()
	done := make(chan struct{})
	g.log.Append(g.marker(index, term), func() { close(done) })
	<-done
	return nil
}

// finishInstall completes an installation that a crash interrupted: the log records the snapshot,
// but the state machine has not installed it.
func (g *Group) finishInstall() error {
	first, err := g.log.FirstIndex()
	if err != nil {
		return fmt.Errorf("read the log's beginning: %w", err)
	}
	applied, _ := g.machine.Applied()
	if first == 0 || first-1 <= applied {
		return nil
	}
	term, err := g.log.Term(first - 1)
	if err != nil {
		return fmt.Errorf("read the term before the log's beginning: %w", err)
	}
	g.logger.Warn("finishing the installation of a snapshot", "index", first-1)
	if err := g.machine.Install(first-1, term); err != nil {
		return fmt.Errorf("install the snapshot at %d: %w", first-1, err)
	}
	return nil
}

// storageAppend passes Raft's entries, hard state and snapshot marker to the log. The attached
// responses are delivered when the write completes.
func (g *Group) storageAppend(m *pb.Message) {
	w := log.Write{Entries: m.GetEntries()}
	// A change of only the commit index is not written. A restart recovers it, and each write would
	// cost a follower a sync.
	if hard := g.hardState(m); hard != nil || len(w.Entries) > 0 || !raft.IsEmptySnap(m.GetSnapshot()) {
		w.Sync = hard != nil || !raft.IsEmptySnap(m.GetSnapshot()) || slices.ContainsFunc(w.Entries, g.needsSync)
		if m.Term != nil {
			w.HardState = &pb.HardState{Term: m.Term, Vote: m.Vote, Commit: g.commitBefore(m)}
		}
	}
	g.appended.add(m.GetEntries(), g.env.opts.FollowerLagBytes)
	responses := g.acked.withoutRepeats(m.GetResponses(), g.ticks)
	g.loss.stateDoubt(responses)
	snap := m.GetSnapshot()
	if raft.IsEmptySnap(snap) {
		if w.Sync || len(w.Entries)+len(responses) > 0 {
			g.env.diskWatchdog.asked.Add(1)
			full := g.appended.bytes > g.snapshots.fullAt
			g.log.Append(w, func() { g.logged(responses, full) })
		}
		if !w.Sync && len(w.Entries) > 0 {
			g.env.syncSoon(g.syncing.memory)
		}
		return
	}
	g.snapshots.fullAt = g.appended.bytes + 2*int64(g.env.opts.inflight())
	meta := snap.GetMetadata()
	w.SnapshotIndex, w.SnapshotTerm = meta.GetIndex(), meta.GetTerm()
	conf := g.snapshots.stagedConf(w.SnapshotIndex)
	g.env.diskWatchdog.asked.Add(1)
	g.log.Append(w, func() {
		g.env.diskWatchdog.answered.Add(1)
		g.apply.put(work{install: meta, conf: conf, responses: responses})
	})
}

// commitBefore returns the commit index to store before the entries of m. It must not cover entries that
// these replace, or a restart that finds only the start of the write would apply the replaced ones.
func (g *Group) commitBefore(m *pb.Message) *uint64 {
	if len(m.Entries) == 0 || m.GetCommit() < m.Entries[0].GetIndex() {
		return m.Commit
	}
	if last, _ := g.log.LastIndex(); last < m.Entries[0].GetIndex() {
		return m.Commit
	}
	return new(m.Entries[0].GetIndex() - 1)
}

// requestVotes sends a candidate's requests once the log has its new term and vote. Raft would send
// them at once, and can win by the votes of others alone. After a crash this node could then lead
// again in the same term, and write other entries with the same indexes.
func (g *Group) requestVotes(requests []*pb.Message) {
	g.log.Append(log.Write{}, func() { g.toPeers(requests) })
}

func changesMembers(e *pb.Entry) bool { return e.GetType() != pb.EntryNormal }

// hardState records and returns the message's term and vote if either has changed, and otherwise
// returns nil.
func (g *Group) hardState(m *pb.Message) *pb.HardState {
	if m.Term == nil || (m.GetTerm() == g.hard.GetTerm() && m.GetVote() == g.hard.GetVote()) {
		return nil
	}
	g.hard = &pb.HardState{Term: m.Term, Vote: m.Vote}
	return g.hard
}

// logged delivers the responses to a completed append, on the log's goroutine. Local responses wait
// for a snapshot installation in progress, because Raft needs them in order. Responses to peers are
// sent at once: the snapshot is already on disk, and the quorum may depend on this node during a
// long installation. But Raft keeps the entries in memory until it gets the local responses. So with
// full, acknowledgements wait too, and the leader stops sending.
func (g *Group) logged(responses []*pb.Message, full bool) {
	g.env.diskWatchdog.answered.Add(1)
	if g.apply.holding() {
		var held []*pb.Message
		for _, m := range responses {
			if m.GetTo() == g.env.self || (full && m.GetType() == pb.MsgAppResp && !m.GetReject()) {
				held = append(held, m)
			} else {
				g.sendRaft(m)
			}
		}
		g.apply.put(work{held: true, responses: held})
		return
	}
	g.stored(responses)
}

// stored delivers Raft's storage responses. It runs on the log's goroutine or the apply goroutine.
func (g *Group) stored(responses []*pb.Message) {
	if own := g.toPeers(responses); len(own) > 0 {
		g.in.put(event{kind: eventStored, stored: own})
	}
}

// toPeers sends the responses that are addressed to peers, and returns those for this node.
func (g *Group) toPeers(responses []*pb.Message) (own []*pb.Message) {
	n := 0
	for _, m := range responses {
		if m.GetTo() == g.env.self {
			n++
		} else {
			g.sendRaft(m)
		}
	}
	if n == len(responses) {
		return responses
	}
	own = make([]*pb.Message, 0, n)
	for _, m := range responses {
		if m.GetTo() == g.env.self {
			own = append(own, m)
		}
	}
	return own
}

// storageApply hands committed entries to the apply goroutine. It applies their membership changes
// to Raft at once. That is safe because they are committed, and it ensures that Raft knows each
// change before any later entry is applied.
func (g *Group) storageApply(m *pb.Message) {
	var confs [][]byte
	for _, e := range m.GetEntries() {
		if e.GetType() == pb.EntryNormal {
			continue
		}
		change, err := decodeChange(e)
		if err != nil {
			g.env.fatal(fmt.Errorf("group %d: entry %d: %w", g.id, e.GetIndex(), err))
			return
		}
		cs := g.raw.ApplyConfChange(change)
		g.setMembers(g.members.changed(cs, change))
		g.changedAt = e.GetIndex()
		confs = append(confs, g.members.encode())
		g.checkWaiters()
	}
	g.apply.put(work{entries: m.GetEntries(), confs: confs, responses: m.GetResponses()})
}

func decodeChange(e *pb.Entry) (*pb.ConfChangeV2, error) {
	if e.GetType() == pb.EntryConfChangeV2 {
		var c pb.ConfChangeV2
		err := proto.Unmarshal(e.GetData(), &c)
		return &c, err
	}
	var c pb.ConfChange
	err := proto.Unmarshal(e.GetData(), &c)
	return c.AsV2(), err
}

// sendRaft sends a message to a peer; false if it was dropped. Safe from any goroutine.
func (g *Group) sendRaft(m *pb.Message) bool {
	if m.GetType() == pb.MsgSnap {
		g.in.put(event{kind: eventCall, call: func(g *Group) { g.stream(m) }})
		return true
	}
	if m.GetType() == pb.MsgTransferLeader {
		return true // do not forward: this node was just deposed, and the caller retries with the new leader
	}
	if m.GetType() == pb.MsgReadIndex && m.GetFrom() != g.env.self {
		return true // do not forward another node's request: that node retries with the new leader
	}
	f := transport.Frame{Kind: transport.Raft, Group: g.id, Urgent: urgent(m)}
	var err error
	if m.GetType() == pb.MsgApp && len(m.GetEntries()) > 0 {
		f.Kind = transport.Append
		f.Payload, f.Rest, err = encodeAppend(m)
	} else {
		f.Payload, err = proto.Marshal(m)
	}
	if err != nil {
		g.env.fatal(fmt.Errorf("encode a raft message: %w", err))
		return false
	}
	return g.env.network.Send(m.GetTo(), f)
}

// urgent reports whether a message uses the connection that bypasses bulk data, so that a congested
// link is not mistaken for a dead node.
func urgent(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgHeartbeat, pb.MsgHeartbeatResp, pb.MsgVote, pb.MsgVoteResp, pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgTimeoutNow,
		pb.MsgReadIndex, pb.MsgReadIndexResp:
		return true
	}
	return false
}
