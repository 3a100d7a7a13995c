package replication

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/understudy-mq/understudy/internal/panics"
)

// outgoingSnapshot is a snapshot of the state machine on its way to a follower. It pins the log
// until it is closed.
type outgoingSnapshot struct {
	snap    Snapshot
	members membership
	unpin   func()
	at      uint64 // the tick at which the snapshot was taken
}

func (c *outgoingSnapshot) close() {
	_ = c.snap.Close()
	c.unpin()
}

// snapshots tracks the snapshots that a group takes and sends as leader, and the one that it
// receives as follower.
//
// An outgoing snapshot is first being taken, then prepared, then handed to Raft, and then streamed.
// It is in one of these states at a time, and is closed when it leaves one without entering the
// next.
type snapshots struct {
	taking   bool                  // the apply goroutine has been asked for a snapshot, and has not answered
	prepared *outgoingSnapshot     // the snapshot that Raft gets at its next request, or nil
	handed   []*outgoingSnapshot   // snapshots given to Raft, whose MsgSnap has not appeared yet
	retained map[uint64]*retention // by follower; empty unless this node leads
	paused   uint64                // no snapshot is taken before this tick
	notices  map[uint64]notice     // the notices received from leaders, by follower

	// fullAt is the value of appended.bytes from which an installation in progress delays acknowledgements.
	fullAt int64

	sizes snapshotSizes // safe from any goroutine

	staging sync.Mutex // guards the fields below, which a stream's goroutine shares with the group's
	// busy is set from the start of receiving a snapshot until it is installed or refused, and during
	// a rebuild. So only one of these replaces the state at a time.
	busy     bool
	incoming io.Closer // the incoming snapshot stream, until it has been read
	staged   uint64    // the index of the snapshot that is complete on disk, or 0
	conf     []byte    // that snapshot's membership
	accepted bool      // Raft has taken the staged snapshot, so its installation will clear busy
}

var (
	errBusy    = errors.New("another snapshot is being received")
	errDeposed = errors.New("the group is in term")
)

// snapshot implements Raft's Storage.Snapshot. It returns the metadata of the prepared snapshot, or
// starts preparing one. A snapshot from before the latest membership change is replaced, because
// Raft refuses one that does not list its receiver.
func (g *Group) snapshot() (*pb.Snapshot, error) {
	s := &g.snapshots
	c := s.prepared
	s.prepared = nil
	if c == nil || !g.serves(c) {
		if c != nil {
			c.close()
		}
		if g.ticks >= s.paused {
			g.takeSnapshot()
		}
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	s.handed = append(s.handed, c)
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{
		ConfState: c.members.raft, Index: new(c.snap.Index()), Term: new(c.snap.Term()),
	}}, nil
}

// serves reports whether a snapshot is still usable: the log continues from it, and its membership
// is current.
func (g *Group) serves(c *outgoingSnapshot) bool {
	first, err := g.log.FirstIndex()
	return err == nil && c.snap.Index()+1 >= first && c.members.raft.Equivalent(g.members.raft) == nil
}

// takeSnapshot asks the apply goroutine for a snapshot, unless one is being taken.
func (g *Group) takeSnapshot() {
	if g.snapshots.taking {
		return
	}
	g.snapshots.taking = true
	unpin := g.env.pin(g.id, 0) // the snapshot may refer to message bodies anywhere in the log
	g.apply.put(work{task: func(m Machine) {
		if m == nil {
			unpin()
			return
		}
		snap, err := g.env.snapshots.take(m)
		g.in.put(event{kind: eventCall, call: func(g *Group) { g.snapshotTaken(snap, err, unpin) }})
	}})
}

// snapshotTaken keeps a new snapshot for Raft's next request, or closes it if this node no longer
// leads.
func (g *Group) snapshotTaken(snap Snapshot, err error, unpin func()) {
	g.snapshots.taking = false
	if err != nil {
		g.logger.Error("cannot take a snapshot", "error", err)
		unpin()
		return
	}
	c := &outgoingSnapshot{snap: snap, unpin: unpin, at: g.ticks}
	if c.members, err = decodeMembership(snap.Conf()); err != nil || g.lead == nil {
		c.close()
		return
	}
	if old := g.snapshots.prepared; old != nil {
		old.close()
	}
	g.snapshots.prepared = c
}

// stream sends the snapshot of a MsgSnap in the background. The outcome is always reported to Raft,
// which would otherwise wait for the follower forever.
func (g *Group) stream(m *pb.Message) {
	to := m.GetTo()
	index := m.GetSnapshot().GetMetadata().GetIndex()
	c := g.snapshots.handedAt(index)
	if c == nil {
		g.raw.ReportSnapshot(to, raft.SnapshotFailure)
		return
	}
	kept := g.retain(to, index)
	g.logger.Info("sending a snapshot", "to", to, "index", index)
	kept.stop = g.env.spawn(func(ctx context.Context) {
		err := panics.Try(g.logger, panics.Peer, func() error {
			return g.send(ctx, proto.CloneOf(m), counted{c.snap, &kept.sent})
		})
		c.close()
		g.in.put(event{kind: eventCall, call: func(g *Group) { g.streamed(to, kept, err) }})
	})
}

// send streams a snapshot. The message's context, which Raft does not use, announces the size, so
// that the follower can reserve the space first.
func (g *Group) send(ctx context.Context, m *pb.Message, snapshot io.WriterTo) error {
	if g.env.opts.Disk != nil {
		size, err := g.snapshots.sizes.measure(ctx, snapshot)
		if err != nil {
			return err
		}
		m.Context = binary.AppendVarint(nil, size)
	}
	header, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	return g.env.network.Stream(ctx, m.GetTo(), g.id, header, snapshot)
}

func (g *Group) streamed(to uint64, r *retention, err error) {
	g.sent(to, r, err == nil)
	status := raft.SnapshotFinish
	if err != nil {
		status = raft.SnapshotFailure
		g.pause(0) // each snapshot costs a checkpoint, and the cause of the failure may persist
		g.logger.Warn("snapshot transfer failed", "to", to, "index", r.index, "error", err)
	}
	g.raw.ReportSnapshot(to, status)
}

func (s *snapshots) handedAt(index uint64) *outgoingSnapshot {
	for i, c := range s.handed {
		if c.snap.Index() == index {
			s.handed = append(s.handed[:i], s.handed[i+1:]...)
			return c
		}
	}
	return nil
}

// floor returns the index after which the log must be kept for followers that are receiving or have
// just received a snapshot. It returns the maximum uint64 if there are none.
func (s *snapshots) floor() uint64 {
	low := ^uint64(0)
	for _, r := range s.retained {
		low = min(low, max(r.index, r.match))
	}
	for _, c := range s.handed {
		low = min(low, c.snap.Index())
	}
	if s.prepared != nil {
		low = min(low, s.prepared.snap.Index())
	}
	return low
}

// drop releases all outgoing snapshots and the log kept for them. Followers refuse the snapshots of
// a deposed leader.
func (s *snapshots) drop() {
	for _, r := range s.retained {
		if r.sending {
			r.stop()
		}
	}
	s.retained = nil
	s.paused = 0
	if s.prepared != nil {
		s.prepared.close()
		s.prepared = nil
	}
	for _, c := range s.handed {
		c.close()
	}
	s.handed = nil
}

// tickSnapshots reviews the log retention for followers, and closes snapshots that Raft has not
// used for a while, because they keep files from being deleted.
func (g *Group) tickSnapshots() {
	s := &g.snapshots
	old := uint64(10 * g.env.opts.ElectionTicks)
	if len(s.retained) > 0 {
		g.reviewRetained(g.followers())
		if g.ticks%noticeTicks == 0 {
			g.announceRetained()
		}
	}
	if c := s.prepared; c != nil && g.ticks-c.at > old {
		c.close()
		s.prepared = nil
	}
	for len(s.handed) > 0 && g.ticks-s.handed[0].at > old {
		s.handed[0].close()
		s.handed = s.handed[1:]
	}
}

// receiveSnapshot stages a snapshot that a leader streams, and passes its MsgSnap to Raft, which
// decides whether to install it. It runs on the stream's goroutine, and returns nil once the
// snapshot is on disk. A new stream aborts one that is still being read: the sender has restarted
// the transfer or was replaced, and the old connection may not have failed yet.
func (g *Group) receiveSnapshot(ctx context.Context, from uint64, header []byte, r io.ReadCloser) error {
	m := new(pb.Message)
	if err := proto.Unmarshal(header, m); err != nil || m.GetType() != pb.MsgSnap || m.GetFrom() != from || m.GetTo() != g.env.self {
		return fmt.Errorf("snapshot from node %d: %w", from, errFrame)
	}
	if now := g.Status().Term; m.GetTerm() < now {
		return fmt.Errorf("snapshot from node %d, which led in term %d: %w %d", from, m.GetTerm(), errDeposed, now)
	}
	s := &g.snapshots
	if !s.begin(r) {
		return errBusy
	}
	index, term, conf, err := g.stage(ctx, m, r)
	if meta := m.GetSnapshot().GetMetadata(); err == nil && (index != meta.GetIndex() || term != meta.GetTerm()) {
		err = fmt.Errorf("snapshot at %d of term %d was announced as %d of term %d", index, term, meta.GetIndex(), meta.GetTerm())
	}
	if err != nil {
		s.release()
		if errors.As(err, new(outgrown)) {
			g.in.put(event{kind: eventCall, call: func(g *Group) { g.yieldTo(m) }})
		}
		return err
	}
	s.staging.Lock()
	s.staged = index
	s.conf = conf
	s.incoming = nil
	s.staging.Unlock()
	g.in.put(event{kind: eventCall, call: func(g *Group) { g.offerSnapshot(from, m) }})
	return nil
}

// begin claims the group's single slot for an incoming snapshot. If the slot is taken, it aborts
// the stream that is being read, if any, and returns false.
func (s *snapshots) begin(r io.Closer) bool {
	s.staging.Lock()
	defer s.staging.Unlock()
	if s.busy {
		if s.incoming != nil {
			_ = s.incoming.Close()
		}
		return false
	}
	s.busy = true
	s.accepted = false
	s.incoming = r
	return true
}

// offerSnapshot passes the MsgSnap of the staged snapshot to Raft, and frees the slot for incoming
// snapshots if Raft refuses it. A snapshot that is not newer than a discarded replica is refused
// here.
func (g *Group) offerSnapshot(from uint64, m *pb.Message) {
	if g.err != nil || (g.remote() && m.GetSnapshot().GetMetadata().GetIndex() <= g.last.index) {
		g.snapshots.release()
		return
	}
	g.receiveRaft(from, m)
	for g.advance() {
		continue
	}
	s := &g.snapshots
	s.staging.Lock()
	refused := !s.accepted
	s.staging.Unlock()
	if refused {
		s.release()
	}
}

// stagedConf records that Raft has accepted the staged snapshot, and returns its membership.
func (s *snapshots) stagedConf(index uint64) []byte {
	s.staging.Lock()
	defer s.staging.Unlock()
	if s.staged != index {
		return nil
	}
	s.accepted = true
	return s.conf
}

func (s *snapshots) release() {
	s.staging.Lock()
	defer s.staging.Unlock()
	s.busy = false
	s.staged = 0
	s.conf = nil
	s.incoming = nil
}

// installed updates the group after a snapshot has replaced the state. The effects of the skipped
// entries were never produced on this node. A learner gets them from the leader. A voter closes its
// clients, and their sessions resume.
func (g *Group) installed(r *report) {
	g.snapshots.release()
	m, err := decodeMembership(r.conf)
	if err != nil {
		g.fail(fmt.Errorf("the snapshot at %d: %w", r.installed.GetIndex(), err))
		return
	}
	g.setMembers(m)
	g.changedAt = r.installed.GetIndex()
	g.bulletin = nil
	g.logger.Info("a snapshot was installed", "index", r.installed.GetIndex())
	if g.me.incarnation != 0 && m.learner(g.env.self) && !g.system() {
		g.requestFeed(true)
		return
	}
	g.unregister("a snapshot was installed", ErrUnregistered)
	g.askRegistration()
}
