package replication

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/replication/log"
	"github.com/understudy-mq/understudy/replication/transport"
)

// Group is this node's part of one Raft group. Its fields belong to the group's goroutine (see
// turn), unless their comments state otherwise.
//
// A Group is in one of four states:
//
//	replica     members has voters, and Raft replicates the log to this node
//	remote      members is empty, and the leader's bulletins describe the group
//	rebuilding  Raft is stopped while the state and the log are replaced
//	stopped     err is set
//
// A remote group becomes a replica when it installs a snapshot, or through rebuilding when it is
// founded. A replica becomes remote through rebuilding when it is discarded. A group can stop in
// any state, and never runs again in this process.
type Group struct {
	// These fields are set by newGroup, and never change.
	id      uint64
	env     *env
	logger  *slog.Logger
	log     GroupLog
	machine Machine // outside the apply goroutine, call only the methods marked as safe
	in      *inbox
	apply   *applier
	submits *submitter
	// lastAtStart is the log's last index when the group was opened.
	lastAtStart uint64

	raw    *raft.RawNode // replaced at the end of each rebuild
	hard   *pb.HardState // the term and vote last handed to the log
	events []event       // the inbox's spare slice; it holds no events between turns
	// members is the membership that Raft uses. A change takes effect when its entry is handed to the
	// apply goroutine, so members may be ahead of the state machine's. Only setMembers assigns it.
	members membership
	// changedAt is the index from which members is known to be in force. While last.index is below
	// it, the state machine has not applied that membership, and a leader sends no bulletins.
	changedAt uint64

	clock       stampClock
	clockOffset atomic.Int64 // the clock's offset for Now, as of the last tick; safe from any goroutine

	// These fields are Raft's state as of the last Ready.
	term   uint64 // never decreases, not even in a rebuild
	commit uint64 // at least last.index; only a rebuild can lower it
	leader uint64 // 0 while no leader is known, and after the group has stopped
	role   raft.StateType

	// offeredCommit is the commit index in the leader's last append, even if this replica could not accept that.
	offeredCommit uint64

	ticks   uint64 // the ticks that this group has processed, in which it measures its timeouts
	standAt uint64 // the tick at which to campaign without waiting for the election timeout, or 0
	contact int    // ticks since a leader was last heard from; 0 on a leader

	// lead is created when this node wins a term. It is set to nil when the node stops leading,
	// begins a rebuild or stops the group.
	//
	// Invariant: if lead is not nil, then role is StateLeader and lead.term == term.
	lead *leadership
	// proposed has the data of the entries that Raft has accepted since the last Ready, in order. The
	// next Ready has one placeholder for each, and empties the list; see complete.
	proposed [][]byte
	waiters  []*waiter // the membership requests in progress; empty unless this node leads

	me     registration
	target target
	// flight has this node's batches that were taken from the submitter and are not yet applied. A
	// batch leaves when it is applied, or when the registration ends.
	//
	// Invariant: the sequence numbers are consecutive, and flight is empty while the node is not
	// registered.
	flight []batch
	taken  []batch // a scratch slice for pump

	// last is the latest report of the current generation from the apply goroutine. The state machine
	// may be ahead of it.
	last report
	// blank is set while the group has no entries on this node's disk, and is cleared when the first
	// one is applied. The node must not register before that, because peers refuse a registered voter
	// without data (see admit).
	blank bool
	// standby is set while the group proposes no commands of its own. It follows the state machine,
	// or the bulletins if the group is remote.
	standby bool
	// err is the reason why the group has stopped, and is never cleared. From then on the group
	// handles only eventCall, so that callers still get their answers.
	err error

	hashes    hashes // safe from any goroutine
	stall     stall
	snapshots snapshots
	inquiries inquiries

	watched sync.Mutex // guards watch
	watch   []uint64   // the nodes whose registrations the apply goroutine reports; replaced, never modified

	statusLock    sync.Mutex    // guards the next three fields
	status        Status        // only publish changes it
	changed       chan struct{} // closed and set to nil by each publish; nil if nobody waits
	registrations []uint64      // every node that has ever been seen registered; it only grows

	// bulletin is the leader's latest description of the group. It is set by each bulletin that finds
	// or leaves this node without a replica, and is cleared when a snapshot is installed.
	bulletin *bulletin
	newest   atomic.Pointer[bulletin] // the latest bulletin, kept even after this node gains a replica
	wanted   bool                     // this node registers even without a replica; never cleared
	// rebuilding is set from rebuild until rebuilt. Raft gets no ticks or messages meanwhile, and no
	// snapshot can be received.
	rebuilding bool
	// generation counts the rebuilds that have begun. Reports of an earlier generation describe a
	// replaced state, and are ignored.
	//
	// Invariant: apply.generation <= generation, and they are equal unless rebuilding is set.
	generation uint64
	founding   atomic.Bool // set while the rebuild that Found has requested is under way
	hasReplica atomic.Bool // the result of HasReplica; cleared before the state is discarded

	syncing syncing
	survey  survey // nil once it has ended

	surveyedTerm uint64 // see standing; it outlasts the survey
	// doubt is not nil while this replica may have lost acknowledged entries. Only newGroup sets it,
	// and tickDoubt clears it. The node does not campaign meanwhile.
	doubt    *doubt
	suspects []uint64  // the voters that have reported a doubt since the last leader
	lostAt   time.Time // when the suspects were last found to be a majority, or zero; never cleared
	lostTerm uint64    // the term at the time lostAt
	loss     lossWatch

	// amnesia is not nil while this replica may have lost votes too. It replaces a doubt.
	amnesia   *amnesia
	reverted  bool       // the group has continued at lostAt from a replica with amnesia
	unchecked bool       // the replica may be an older copy that could elect itself: see beginSolo
	announced uint64     // the applied index in the last periodic reminder
	formation *formation // nil once the system group has entries, and in other groups

	appended appended
	acked    lastAck

	fetched fetchedEntries // safe from any goroutine
	awaited awaitedEntry
}

// target is the leader to which this node sends its batches, as announced by an Expect frame. It is
// zero until the first Expect of a term. Batches are sent only while term is current and
// incarnation is that of the node's registration.
type target struct {
	leader, term, incarnation uint64
	// next is the sequence number of the next batch to send. It advances with each batch that the
	// transport accepts. An Expect frame sets it, and a new connection resets it to the oldest
	// unapplied batch.
	next uint64
}

// Submit copies n encoded commands and queues them for the group. They are applied exactly once and
// in call order while the node stays registered. Submit blocks while too many of the node's
// commands are unapplied. It returns ErrUnregistered, ErrReadOnly, or the error that stopped the
// group. Safe from any goroutine.
func (g *Group) Submit(commands []byte, n int) error {
	if err := g.env.readOnly(); err != nil {
		return err
	}
	return g.submits.submit(commands, n, false)
}

// SubmitLater is Submit for commands that no client waits for, such as acknowledgements. They may
// be delayed by a few milliseconds to share an entry with later commands, and keep their place in
// the order of calls.
func (g *Group) SubmitLater(commands []byte, n int) error {
	if err := g.env.readOnly(); err != nil {
		return err
	}
	return g.submits.submit(commands, n, true)
}

// SubmitJoined is SubmitLater for large commands whose encoding is the concatenation of pieces.
// They form a separate batch, and are copied only once if this node is the leader.
func (g *Group) SubmitJoined(pieces [][]byte, n int) error {
	if err := g.env.readOnly(); err != nil {
		return err
	}
	return g.submits.submitJoined(pieces, n)
}

// Control sends idempotent commands to the group's leader, to be proposed once. They are dropped if
// there is no leader, or if it has just been deposed. The caller must repeat them until the state
// machine shows their effect; see Insist. Safe from any goroutine.
func (g *Group) Control(commands []byte) error {
	commands = slices.Clone(commands)
	g.in.put(event{kind: eventCall, call: func(g *Group) { g.sendControl(commands) }})
	return nil
}

// sendControl hands control commands to the leader, which may be this node.
func (g *Group) sendControl(commands []byte) { g.sendForward(forward{commands: commands}) }

func (g *Group) sendForward(f forward) {
	if g.leader != 0 {
		g.forwardTo(g.leader, f)
	}
}

// forwardTo hands commands to a node, which drops them unless it is the leader.
func (g *Group) forwardTo(node uint64, f forward) {
	if node == g.env.self {
		g.takeForward(node, f)
		return
	}
	g.env.network.Send(node, transport.Frame{Kind: transport.Batch, Group: g.id, Payload: f.encode()})
}

// ReadEntry returns size bytes at offset in an entry's data. They come from memory, from the
// log's file with their checksum verified, or from another replica if that file is damaged. The
// caller must not change them. Safe from any goroutine.
func (g *Group) ReadEntry(index uint64, offset, size int) ([]byte, error) {
	b, err := g.log.Bytes(index, offset, size)
	if err != nil {
		return g.readFetched(index, offset, size, err)
	}
	return b, nil
}

// Checksum returns the CRC32C of an entry's data, if the log has it cached. Safe from any
// goroutine.
func (g *Group) Checksum(index, term uint64) (crc uint32, known bool) {
	if l, ok := g.log.(*log.Group); ok {
		return l.Checksum(index, term)
	}
	return 0, false
}

// run is the group's goroutine.
func (g *Group) run(stop <-chan struct{}) {
	for {
		select {
		case <-g.in.wake:
			g.turn()
		case <-stop:
			return
		}
	}
}

// runApply is the group's apply goroutine.
func (g *Group) runApply(stop <-chan struct{}) {
	for {
		select {
		case <-g.apply.wake:
			for g.apply.step() {
			}
		case <-stop:
			return
		}
	}
}

// turn handles all events in the inbox, and then processes Raft's output until there is none.
func (g *Group) turn() {
	events, ticks := g.in.take(g.events)
	for i := range events {
		g.handle(&events[i])
	}
	clear(events)
	g.events = events
	if g.err != nil {
		return
	}
	if ticks > 0 {
		g.tick()
	}
	g.reviewSolo()
	for {
		g.pump()
		if g.rebuilding || !g.advance() {
			break
		}
	}
	g.checkInvariants()
	g.publish()
}

func (g *Group) handle(e *event) {
	if g.err != nil {
		if e.kind == eventCall {
			e.call(g)
		}
		return
	}
	if g.rebuilding && (e.kind == eventRaft || e.kind == eventStored || e.kind == eventGone) {
		return
	}
	switch e.kind {
	case eventRaft:
		g.receiveRaft(e.from, e.message)
	case eventStored:
		for _, m := range e.stored {
			g.injectRaft(m)
		}
	case eventForward:
		g.takeForward(e.from, e.forward)
	case eventExpect:
		g.expected(e.from, e.expect)
	case eventReport:
		g.reported(e.report)
	case eventPeer:
		g.peerUp(e.from)
	case eventGone:
		g.peerGone(e.from)
		g.unregisterIfCutOff(e.from)
	case eventCall:
		e.call(g)
	}
}

func (g *Group) tick() {
	if g.rebuilding { // Raft is stopped, but the rebuild may be waiting for the disk
		g.tickDisk()
		g.tickRegistration()
		return
	}
	g.ticks++
	g.contact++
	if g.lead != nil {
		g.contact = 0
	}
	if g.mayTimeOut() {
		g.raw.Tick()
	}
	g.tickClock()
	g.tickFormation()
	g.tickElection()
	g.tickDisk()
	g.tickStall()
	g.tickRegistration()
	g.tickRemote()
	g.tickFeed()
	g.tickSurvey()
	g.tickDoubt()
	g.tickAmnesia()
	g.tickReminders()
	g.tickSyncing()
	g.tickSnapshots()
	g.tickWaiters()
	g.tickInquiries()
	if g.lead != nil {
		g.tickLead()
		g.tickCommit()
	}
}

// reported updates the group from a report of the apply goroutine.
func (g *Group) reported(r *report) {
	if r.err != nil {
		g.fail(r.err)
		return
	}
	if r.generation != g.generation { // the state has been replaced, or is about to be
		return
	}
	if r.installed != nil {
		g.installed(r)
	}
	if r.stamp != g.last.stamp {
		g.clock.observe(r.stamp, g.env.mono())
	}
	g.last = *r
	g.hashes.applied(r.index, r.print)
	g.standing(r)
	g.loss.applied = max(g.loss.applied, r.leadTerm)
	if g.blank && r.index > firstIndex {
		g.blank = false
		g.askRegistration()
	}
	g.registered(r)
	g.clearSuspects(r)
	if g.lead != nil {
		g.leadApplied(r)
	}
	if r.news {
		g.sendBulletins(func(uint64) bool { return true })
	}
}

// fail stops the group permanently. An entry that this version cannot apply is never skipped.
func (g *Group) fail(err error) {
	g.logger.Error("the group has stopped", "error", err)
	g.stop(err)
}

func (g *Group) stop(err error) {
	g.err = err
	g.inquiries.alone.Store(0)
	g.stopLeading()
	g.leader = 0 // nothing is proposed from a state that no longer follows the log
	g.stall.entry.Store(0)
	reason := "the group has stopped: " + err.Error()
	if f := g.env.opts.Observer.Unregistered; f != nil && g.me.incarnation == 0 {
		f(g.id, reason) // clients need the reason, and unregister does not report it without a registration
	}
	g.unregister(reason, fmt.Errorf("group %d has stopped: %w", g.id, err))
	g.publish()
}

func (g *Group) setMembers(m membership) {
	g.members = m
	if g.system() && !g.unchecked && !g.soleVoter() {
		g.endSolo()
	}
	g.inquiries.alone.Store(0)
	g.hasReplica.Store(g.system() || (!g.remote() && !g.rebuilding))
	g.env.peers(g.id, m)
	g.rewatch()
}

// rewatch updates the list of nodes whose registrations the apply goroutine reports: the present
// and former members of the group and of the cluster.
func (g *Group) rewatch() {
	cluster := g.env.cluster.Load()
	watch := slices.Concat(g.members.ids(), g.members.removed, cluster.ids, cluster.members.removed, []uint64{g.env.self})
	slices.Sort(watch)
	g.watched.Lock()
	g.watch = slices.Compact(watch)
	g.watched.Unlock()
}

func (g *Group) watching() []uint64 {
	g.watched.Lock()
	defer g.watched.Unlock()
	return g.watch
}
