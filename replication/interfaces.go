package replication

import (
	"context"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/replication/log"
	"github.com/understudy-mq/understudy/replication/transport"
)

// GroupLog is one group's view of the node's log. *log.Group implements it, and simtest has an
// in-memory version.
type GroupLog interface {
	raft.Storage
	SetConfState(*raftpb.ConfState)
	SetSnapshot(func() (*raftpb.Snapshot, error))
	// Append makes w readable at once, and never blocks. The done callbacks run in call order, and if
	// w.Sync is set, only after w is on disk.
	Append(w log.Write, done func())
	TruncateTo(index, term uint64)
	Bytes(index uint64, offset, size int) ([]byte, error)
}

var _ GroupLog = (*log.Group)(nil)

// Network is a node's view of the peer transport. *transport.Transport implements it, and simtest
// has a version that injects faults.
type Network interface {
	// Send queues a frame for a peer. It never blocks; false means that the frame was dropped. A frame
	// that was queued may still be lost.
	Send(to uint64, f transport.Frame) bool
	// Stream sends a snapshot: header, then what body writes. It returns when the receiver has it on
	// disk.
	Stream(ctx context.Context, to, group uint64, header []byte, body io.WriterTo) error
	// SetPeer sets a peer's address, and RemovePeer forgets the peer.
	SetPeer(id uint64, address string)
	RemovePeer(id uint64)
}

var _ Network = (*transport.Transport)(nil)

// env holds the services that a node provides to its groups.
type env struct {
	self     uint64
	opts     *Options
	network  Network
	logger   *slog.Logger
	mono     func() time.Duration
	fatal    func(error)
	peers    func(group uint64, m membership) // called when a group's membership has changed
	heard    func(peer uint64) time.Duration  // returns the monotonic time of a peer's last frame
	cutOff   func(peer uint64) bool           // reports whether no frame passes to a peer, because only small packets would
	pin      func(group, index uint64) (release func())
	readOnly func() error // returns an error while the log cannot be written
	// after runs f on another goroutine when d has passed.
	after func(d time.Duration, f func()) (stop func() bool)
	// spawn runs f in a new goroutine, whose context ends when the node stops or stop is called.
	spawn        func(f func(ctx context.Context)) (stop func())
	written      func() int64 // returns the bytes that the log has written since the start, for all groups
	pressed      func() bool  // reports whether the volume is too full to retain log for other nodes
	makingRoom   *atomic.Bool // see awaitRoom; may be nil
	fetchEntry   func(g *Group, index uint64) (*raftpb.Entry, error)
	diskWatchdog *diskWatchdog
	clocks       *clocks
	exclude      func(Fault) // stops all groups of the node
	marks        *syncMarks
	syncLog      func() error           // see Node.SyncLog
	syncSoon     func(memoryClass bool) // schedules a sync of the log
	cluster      *atomic.Pointer[clusterMembers]
	snapshots    *openSnapshots

	reached      *reached
	solo         *solo
	tell         func(event) // puts an event into every group's inbox
	forgetAll    func()
	blank        func() bool
	tookPart     func(peer uint64) bool
	refusalBy    func(peer uint64) string
	formation    atomic.Int32 // whether a leader without entries may be elected; the system group sets it
	amnesiaUntil atomic.Int64 // the monotonic time until which new groups begin with amnesia
	savingUntil  atomic.Int64 // a monotonic time, or 0: see savesLastSpace
}

// silence returns the time since the node last heard from a peer.
func (e *env) silence(peer uint64) time.Duration { return e.mono() - e.heard(peer) }

// electionTime returns the election timeout, which DESIGN.md calls T.
func (e *env) electionTime() time.Duration {
	return time.Duration(e.opts.ElectionTicks) * e.opts.TickInterval
}
