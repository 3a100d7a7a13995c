package replication

import (
	"context"
	"io"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/replication/transport"
)

// Manual is a node without goroutines, log files or sockets, built from the same parts as Node. It
// advances only when its methods are called, so that simtest controls every interleaving.
type Manual struct {
	node *Node
	now  func() time.Duration
}

// StartManual starts a node on the given logs, network and monotonic clock. Background work, such
// as sending a snapshot, is passed to spawn, which decides when to run it. All calls must come from
// one goroutine.
func StartManual(o Options, logs map[uint64]GroupLog, network Network, mono func() time.Duration, spawn func(func())) (*Manual, error) {
	if o.FS == nil {
		o.FS = vfs.NewMem()
		o.Dir = "/"
	}
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	n := newNode(o)
	n.net = network
	n.clocks = newClocks(o.NodeID, o.Wall, mono)
	e := n.env()
	e.mono = mono
	e.after = func(time.Duration, func()) func() bool { return func() bool { return false } }
	e.spawn = func(f func(context.Context)) func() {
		ctx, stop := context.WithCancel(n.ctx)
		spawn(func() { f(ctx) })
		return stop
	}
	e.written = n.appended
	n.letGoAtOnce = true
	m := &Manual{node: n, now: mono}
	if err := n.marks.load(); err != nil {
		return nil, err
	}
	return m, n.openGroups(e, func(id uint64) GroupLog { return logs[id] })
}

// appended returns the total bytes that the groups have appended to their logs.
func (n *Node) appended() (sum int64) {
	for _, g := range n.all() {
		sum += g.appended.bytes
	}
	return sum
}

// Group returns the group with this id.
func (m *Manual) Group(id uint64) *Group { return m.node.Group(id) }

// Tick lets one tick pass in every group.
func (m *Manual) Tick() {
	m.node.beat()
	m.node.tickBeacons()
	m.node.tickReached()
	for _, g := range m.node.all() {
		g.in.tick()
	}
}

// Turn processes a group's inbox, as the group's goroutine would.
func (m *Manual) Turn(group uint64) { m.node.Group(group).turn() }

// Apply processes a group's apply queue, and reports whether it had any work.
func (m *Manual) Apply(group uint64) bool { return m.node.Group(group).apply.step() }

// Receive takes a frame as if it had come over the network.
func (m *Manual) Receive(from uint64, f transport.Frame) error {
	return m.node.receiveAt(from, f, m.now())
}

// Connected notifies the node that a connection to a peer has come up.
func (m *Manual) Connected(peer uint64) { m.node.connected(peer) }

// HungUp notifies the node that a peer has closed its connection.
func (m *Manual) HungUp(peer uint64) { m.node.hungUp(peer) }

// Full notifies the node that its disk is full, or, if err is nil, that it has room again.
func (m *Manual) Full(err error) { m.node.diskFull(err) }

// ReceiveSnapshot takes a snapshot as if it had been streamed.
func (m *Manual) ReceiveSnapshot(from, group uint64, header []byte, r io.ReadCloser) error {
	return m.node.Group(group).receiveSnapshot(m.node.ctx, from, header, r)
}

// Truncate truncates a group's log as far as its followers and its checkpoint allow.
func (m *Manual) Truncate(group uint64) {
	g := m.node.Group(group)
	index := g.needless()
	if first, err := g.log.FirstIndex(); err != nil || index < first {
		return
	}
	if term, err := g.log.Term(index); err == nil {
		g.log.TruncateTo(index, term)
	}
}

// Change requests a membership change from a group that this node leads. answer is called once with
// the result, possibly after Change returns.
func (m *Manual) Change(group uint64, verb Verb, node uint64, address string, answer func(error)) {
	g := m.node.Group(group)
	g.change(request{verb: uint64(verb), node: node, address: address}, func(err error, _ bool) { answer(err) })
}

// Move requests one step of moving a replica, from a group that this node leads. For the step Swap,
// other is the voter to replace; for Host, it is the applied index in the new node's Status.
func (m *Manual) Move(group uint64, verb Verb, node, other uint64, answer func(error)) {
	q := request{verb: uint64(verb), node: node, other: other}
	m.node.Group(group).change(q, func(err error, _ bool) { answer(err) })
}

// Committed requests the group's read index (see Group.Committed), and passes it to a callback at
// most once.
func (m *Manual) Committed(group uint64, answer func(index uint64)) {
	m.node.Group(group).inquire(context.Background(), answer)
}

// Verb is a membership change.
type Verb uint64

// The changes that Node.Change and Manual.Change make. Demote makes a voter a learner, if the other
// voters keep a quorum.
const (
	Add      Verb = verbAdd
	Promote  Verb = verbPromote
	Remove   Verb = verbRemove
	Transfer Verb = verbTransfer
	Demote   Verb = verbDemote
)

// The steps of Manual.Move: see Node.AddReplica, Node.SwapVoters and Node.RetireReplica.
const (
	Host   Verb = verbHost
	Swap   Verb = verbSwap
	Retire Verb = verbRetire
)
