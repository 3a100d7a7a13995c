package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication/log"
	"github.com/understudy-mq/understudy/replication/transport"
)

// Node runs all Raft groups of one process, over a shared log and peer transport.
type Node struct {
	opts   Options
	logger *slog.Logger
	start  time.Time
	log    *log.Log
	net    Network
	holds  *holds
	images *images              // belongs to the keeper's goroutine
	wires  *transport.Transport // the same value as net; nil in a Manual node

	history history
	chores  chan func(*keeper) // see inKeeper

	groups  atomic.Pointer[groupTable]
	adding  sync.Mutex // held by AddGroup, and by Stop to exclude it
	cluster atomic.Pointer[clusterMembers]

	ctx          context.Context // ends with Stop
	cancel       context.CancelFunc
	wait         sync.WaitGroup
	failed       sync.Once
	full         atomic.Pointer[string] // why the log cannot be written, or nil
	noSpace      atomic.Bool            // the reason is a full disk
	makingRoom   atomic.Bool            // an evacuation is freeing a full disk
	diskWatchdog diskWatchdog
	lateness     atomic.Int64 // Delays.Scheduling
	clocks       *clocks
	faults       faults
	marks        syncMarks
	reached      reached
	solo         solo
	forgot       atomic.Bool // every group has had amnesia in this process
	ticks        uint64      // belongs to the goroutine that ticks

	opened      chan struct{} // closed once the groups, and with them the members, are known
	letGoAtOnce bool          // removed members are disconnected without delay

	mu         sync.Mutex               // guards the fields from conf to number
	conf       map[uint64]membership    // by group
	heardAt    map[uint64]*atomic.Int64 // by peer: the monotonic time of its last frame
	emptied    map[uint64]bool          // the voters whose last handshake showed that they have lost their data
	introduced map[uint64]bool          // nodes that are known only from beacons
	pins       map[*pinned]struct{}     // the log entries that readers keep from being dropped
	calls      map[uint64]chan response // by number: the membership requests that wait for a response
	asked      map[uint64]asking        // by number: the calls of Ask that wait for a response
	number     uint64                   // the number of the latest request in calls or asked

	answering   chan struct{} // a semaphore that limits concurrent calls of Options.Answer
	waitingAsks atomic.Int64
	relays      relays
	snapshots   openSnapshots
}

type pinned struct{ group, index uint64 }

// Start opens the log, recovers the groups, and connects to the peers. It fails if the options are
// invalid, the data directory is in use or damaged, or the peer address cannot be bound.
func Start(o Options) (*Node, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	n := newNode(o)
	l, err := log.Open(log.Options{
		Dir: o.Dir, FS: o.FS, Disk: o.Disk, SegmentBytes: o.SegmentBytes, Logger: o.Logger,
		Fatal: n.fatal, Full: n.diskFull, Synced: o.Observer.Synced, Retired: n.history.readRecord(),
		Tolerance: n.tolerance(), Damage: o.Damage, Companions: o.Companions, MarkCompanions: true,
	})
	if err != nil {
		n.cancel()
		return nil, fmt.Errorf("open the log: %w", err)
	}
	n.log = l
	if err := n.holds.load(); err != nil {
		n.logger.Error("log retention is lost: a standby may need a new initial snapshot", "error", err)
	}
	n.warn("cannot load the message history", n.history.load())
	if err := n.images.load(); err != nil {
		n.logger.Error("cannot load the rewind images: after a failover this node may need an initial snapshot", "error", err)
	}
	if err := n.open(); err != nil {
		n.cancel()
		if n.wires != nil {
			_ = n.wires.Close()
		}
		return nil, errors.Join(err, l.Close())
	}
	n.run()
	return n, nil
}

func newNode(o Options) *Node {
	n := &Node{
		opts: o, logger: o.Logger, holds: newHolds(&o), images: newImages(&o), start: time.Now(),
		conf: map[uint64]membership{}, heardAt: map[uint64]*atomic.Int64{}, emptied: map[uint64]bool{},
		pins: map[*pinned]struct{}{}, calls: map[uint64]chan response{},
		introduced: map[uint64]bool{}, asked: map[uint64]asking{}, answering: make(chan struct{}, asksMax),
	}
	n.opened = make(chan struct{})
	n.chores = make(chan func(*keeper))
	n.marks.opts = &n.opts
	n.marks.groups = map[uint64]syncMark{}
	n.relays = relays{slots: make(chan struct{}, relaysMax), exports: map[uint64]*lentExport{}}
	n.groups.Store(&groupTable{})
	n.cluster.Store(&clusterMembers{})
	n.clocks = newClocks(o.NodeID, o.Wall, n.mono)
	n.opts.TickOrigin = cmp.Or(o.TickOrigin, n.start)
	n.ctx, n.cancel = context.WithCancel(task.WithOrigin(context.Background(), n.opts.TickOrigin))
	n.snapshots.running = n.ctx
	n.history.init(n)
	return n
}

// open starts the transport and then the groups, which send through it.
func (n *Node) open() error {
	if err := n.marks.load(); err != nil {
		return err
	}
	if err := n.checkReplay(); err != nil {
		return err
	}
	t, err := transport.Start(transport.Options{
		Self: n.opts.NodeID, Listen: n.opts.Listen, Advertise: n.opts.Peers[n.opts.NodeID], TLS: n.opts.PeerTLS, Network: n.opts.Network,
		ClusterID: n.opts.ClusterID, Adopt: n.opts.Adopt, Fresh: n.fresh, Committed: n.committed, Recovers: true, Admit: n.admit,
		Receive: n.receive, Connected: n.connected, HungUp: n.hungUp, Snapshot: n.receiveSnapshot,
		PeerAddr: n.opts.PeerAddr, ConnectionsMax: n.opts.PeerConnectionsMax, Logger: n.logger,
		TickOrigin: n.opts.TickOrigin, Inquired: n.opts.Inquired, Guard: n.opts.PeerGuard,
	})
	if err != nil {
		return err
	}
	n.net = t
	n.wires = t
	if err := n.openGroups(n.env(), func(id uint64) GroupLog { return n.log.Group(id) }); err != nil {
		return err
	}
	if err := n.loadFault(); err != nil {
		return fmt.Errorf("read %s: %w", n.faultPath(), err)
	}
	if n.opts.Opened != nil {
		n.opts.Opened(n)
	}
	close(n.opened)
	return nil
}

func (n *Node) openGroups(e *env, logOf func(uint64) GroupLog) error {
	n.reached.load(n.opts.FS, n.opts.Dir, n.opts.ClusterID())
	var groups []*Group
	for _, id := range n.opts.Groups {
		// Once the system group has entries, a group without data was added later or has moved.
		g, err := newGroup(id, e, logOf(id), n.opts.Machines[id], len(groups) == 0 || groups[0].blank)
		if err != nil {
			return err
		}
		groups = append(groups, g)
	}
	n.addGroups(groups...)
	return nil
}

func (n *Node) env() *env {
	return &env{
		self: n.opts.NodeID, opts: &n.opts, network: n.net, logger: n.logger,
		mono: n.mono, fatal: n.fatal, peers: n.membersChanged, heard: n.heard, pin: n.pin,
		readOnly:     n.readOnly,
		cutOff:       func(peer uint64) bool { return n.wires != nil && n.wires.CutOff(peer) },
		after:        func(d time.Duration, f func()) (stop func() bool) { return time.AfterFunc(d, f).Stop },
		spawn:        n.spawn,
		fetchEntry:   n.fetchEntry,
		written:      func() int64 { return int64(n.log.Stats().Bytes) },
		pressed:      n.holds.pressed,
		makingRoom:   &n.makingRoom,
		diskWatchdog: &n.diskWatchdog,
		clocks:       n.clocks,
		exclude:      n.exclude,
		cluster:      &n.cluster,
		marks:        &n.marks,
		syncLog:      n.SyncLog,
		syncSoon:     n.syncSoon,
		snapshots:    &n.snapshots,
		reached:      &n.reached,
		solo:         &n.solo,
		tell:         n.tell,
		forgetAll:    n.forgetAll,
		blank:        n.blank,
		tookPart:     n.tookPart,
		refusalBy:    n.refusalBy,
	}
}

// spawn runs f on a goroutine of its own until the node stops or stop is called.
func (n *Node) spawn(f func(context.Context)) (stop func()) {
	ctx, stop := context.WithCancel(n.ctx)
	n.wait.Go(func() {
		defer panics.Recover(n.logger, panics.Peer, nil)
		defer stop()
		f(ctx)
	})
	return stop
}

func (n *Node) run() {
	for _, g := range n.all() {
		n.runGroup(g)
	}
	n.wait.Go(n.tick)
	n.wait.Go(func() { (&keeper{n: n}).run(n.ctx) })
	n.wait.Go(func() { n.history.watch(n.ctx) })
}

// guard runs one of a group's goroutines, and ends the process if it panics, because the group's
// state can no longer be trusted.
func (n *Node) guard(g *Group, run func(<-chan struct{})) {
	defer func() {
		if p := recover(); p != nil {
			n.fatal(fmt.Errorf("group %d: a broken invariant: %v\n%s", g.id, p, debug.Stack()))
		}
	}()
	run(n.ctx.Done())
}

func (n *Node) tick() {
	for last := n.mono(); task.Tick(n.ctx, n.opts.TickInterval); {
		last = n.noteTick(last)
		n.beat()
		n.tickBeacons()
		n.tickReached()
		for _, g := range n.all() {
			g.in.tick()
		}
	}
}

// ReadOnly reports whether the log cannot be written, and why: the disk is full, or no file can be
// opened. The node then gives up its leaderships, and writes nothing until the log recovers.
func (n *Node) ReadOnly() (bool, string) {
	if s := n.full.Load(); s != nil {
		return true, *s
	}
	return false, ""
}

// Stats returns the log's counters of bytes, writes and syncs.
func (n *Node) Stats() log.Stats { return n.log.Stats() }

// LogReads returns the number of reads from the log's files so far.
func (n *Node) LogReads() uint64 { return n.log.Reads() }

// Stop transfers this node's leaderships, makes a checkpoint, and shuts the node down. ctx limits
// the first two steps; the shutdown always completes. A node with a full disk makes no checkpoint,
// because that would wait for space until ctx ends.
func (n *Node) Stop(ctx context.Context) error {
	n.HandOver(ctx)
	if n.faults.own().Kind == 0 && n.readOnly() == nil {
		n.checkpoint(ctx)
	}
	if n.opts.Leaving != nil {
		n.opts.Leaving(ctx)
	}
	n.adding.Lock()
	for _, g := range n.all() {
		g.submits.close(ErrUnregistered)
	}
	n.cancel()
	n.adding.Unlock()
	err := n.wires.Close()
	n.wait.Wait()
	n.saveReached()
	err = errors.Join(err, n.snapshots.closeAll(), n.holds.save(true))
	if closed := n.log.Close(); closed != nil {
		return errors.Join(err, closed)
	}
	return errors.Join(err, n.marks.close())
}

func (n *Node) fatal(err error) {
	n.failed.Do(func() { n.opts.Fatal(err) })
}

func (n *Node) mono() time.Duration { return time.Since(n.start) }

// readOnly returns an error that wraps ErrReadOnly while the log cannot be written.
func (n *Node) readOnly() error {
	if s := n.full.Load(); s != nil {
		return fmt.Errorf("%w: %s", ErrReadOnly, *s)
	}
	return nil
}

// diskFull is called by the log when it runs out of disk space or file descriptors, and with nil
// when it recovers.
func (n *Node) diskFull(err error) {
	n.noSpace.Store(errors.Is(err, log.ErrFull))
	if err == nil {
		n.full.Store(nil)
		n.logger.Warn("the log is writable again: this node accepts writes")
		return
	}
	n.full.Store(new(err.Error()))
	n.logger.Error("the log cannot be written: this node is read-only until disk space or file descriptors are freed", "error", err)
	n.tell(event{kind: eventCall, call: (*Group).giveWay})
}

func (n *Node) heard(peer uint64) time.Duration {
	return time.Duration(n.heardFrom(peer).Load())
}

func (n *Node) heardFrom(peer uint64) *atomic.Int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.heardAt[peer]
	if h == nil {
		h = new(atomic.Int64)
		n.heardAt[peer] = h
	}
	return h
}

// pin keeps a group's entries from index on in the log until release.
func (n *Node) pin(group, index uint64) (release func()) {
	p := &pinned{group, index}
	n.mu.Lock()
	n.pins[p] = struct{}{}
	n.mu.Unlock()
	return func() {
		n.mu.Lock()
		delete(n.pins, p)
		n.mu.Unlock()
	}
}

func (n *Node) pinned(group, last uint64) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for p := range n.pins {
		if p.group == group && p.index <= last {
			return true
		}
	}
	return false
}

// receive takes a peer's frame; an error closes its connection.
func (n *Node) receive(from uint64, f transport.Frame) error {
	return n.receiveAt(from, f, n.mono())
}

func (n *Node) receiveAt(from uint64, f transport.Frame, now time.Duration) error {
	if f.Group == beaconGroup { // a beacon does not count as contact: the peer's groups may have stopped
		return n.takeBeacon(from, f.Payload)
	}
	n.heardFrom(from).Store(int64(now))
	return n.take(from, f)
}

func (n *Node) take(from uint64, f transport.Frame) error {
	switch f.Kind {
	case transport.Response:
		return n.answered(f.Payload)
	case transport.Covered:
		return n.takeCovered(f.Payload)
	case transport.Ask:
		return n.takeAsk(from, f.Payload)
	case transport.Tell:
		return n.takeTell(from, f.Payload)
	}
	g := n.Group(f.Group &^ remoteFlag)
	if g == nil {
		n.reportAbsent(from, f)
		return nil
	}
	if f.Group&remoteFlag != 0 {
		return g.receiveRemote(from, f.Payload)
	}
	if f.Kind == transport.Request {
		q, err := decodeRequest(f.Payload)
		if err != nil {
			return err
		}
		n.serve(g, from, q)
		return nil
	}
	e, err := received(from, f)
	if err != nil || e.kind == 0 {
		return err
	}
	g.in.put(e)
	return nil
}

// received decodes a peer's frame into an event for its group. It returns the zero event for a kind
// of frame that only newer versions know.
func received(from uint64, f transport.Frame) (e event, err error) {
	switch f.Kind {
	case transport.Raft:
		m := new(pb.Message)
		if err := proto.Unmarshal(f.Payload, m); err != nil || m.GetFrom() != from {
			return e, errFrame
		}
		return event{kind: eventRaft, from: from, size: len(f.Payload), message: m}, nil
	case transport.Append:
		m, err := decodeAppend(f.Payload)
		if err != nil || m.GetFrom() != from || m.GetType() != pb.MsgApp {
			return e, errFrame
		}
		return event{kind: eventRaft, from: from, size: len(f.Payload), message: m}, nil
	case transport.Batch:
		fw, err := decodeForward(f.Payload)
		fw.roomy, fw.commands = withHeadroom(fw.commands)
		return event{kind: eventForward, from: from, size: len(fw.commands), forward: fw}, err
	case transport.Replay:
		return receiveReplay(from, f.Payload)
	case transport.Retained:
		l, err := decodeNotice(f.Payload)
		return event{kind: eventCall, from: from, size: len(f.Payload), call: func(g *Group) { g.takeNotice(l) }}, err
	case transport.Expect:
		x, err := decodeExpectation(f.Payload)
		return event{kind: eventExpect, from: from, expect: x}, err
	}
	return e, nil
}

func (n *Node) connected(peer uint64) {
	n.sendBeacon(peer, false)
	n.tell(event{kind: eventPeer, from: peer})
}

func (n *Node) hungUp(peer uint64) {
	n.clocks.forget(peer)
	n.abandonAsks(peer)
	n.reached.urgent.Store(true)
	n.faults.notePeer(peer, 0)
	n.tell(event{kind: eventGone, from: peer})
}

// tell puts an event into every group's inbox.
func (n *Node) tell(e event) {
	for _, g := range n.all() {
		g.in.put(e)
	}
}

func (n *Node) receiveSnapshot(ctx context.Context, from, group uint64, header []byte, r io.ReadCloser) error {
	g := n.Group(group)
	if g == nil {
		return fmt.Errorf("this node has no group %d (yet)", group)
	}
	n.heardFrom(from).Store(int64(n.mono()))
	return g.receiveSnapshot(ctx, from, header, r)
}
