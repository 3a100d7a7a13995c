package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/logref"
	"github.com/understudy-mq/understudy/core/internal/system"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// Machine is the state of one Raft group together with the means to change it. Only the code that
// applies entries has one. All other code gets its View.
type Machine struct {
	View
	current
	scratch

	dirty         []object // changed since the last checkpoint
	dirtyMessages int      // the objects in dirty that belong to single messages

	loading loading
}

// View is the state of one Raft group's vhosts. Its methods change nothing that is replicated, and
// give no access to its Machine. They may fill caches, so a View has the concurrency of a Machine.
//
// Its objects have their replicated fields in a row struct, such as queueRow. All other fields are
// derived from rows, and Loaded rebuilds them.
//
// Invariants in the comments on fields hold between any two entries, though not within one. Those
// that count messages or consumers do not hold in the incomplete copy of a moving vhost. The
// scripts and the random tests check them after every entry; see Audit.
type View struct {
	groupWide

	index uint64 // of the entry that is being applied, or else of the last one

	local local
	link  link

	// nodes has every node that has ever registered.
	//
	// Invariant: sorted by id.
	nodes []*node

	// vhosts has all vhosts, including deleted ones whose objects Ticks are still freeing.
	//
	// Invariant: sorted by number, and no number is above header.Vhosts.
	vhosts []*vhost

	// vhost finds a vhost by name. Of several copies of a moving vhost, it has the one that
	// assignName has chosen.
	//
	// Invariant: each value has its key as its name, is in vhosts, and is not deleted.
	vhost map[string]*vhost

	// sessions and session have the sessions of all vhosts, in order and by id.
	//
	// Invariant: both have the same sessions, and no id is above header.Sessions.
	sessions series[*session]
	session  map[uint64]*session

	// lastUsed caches the last lookup in session.
	//
	// Invariant: nil, or in session.
	lastUsed *session

	// systemTables has the users, permissions, vhost registry and parameters of the system group.
	//
	// Invariant: systemRows has an object for exactly its rows.
	systemTables
	systemRows map[system.Row]*systemRow

	dedup dedup

	// traced has the traced messages of all vhosts, oldest first.
	//
	// Invariant: there are at most bounds.traced, and each is in its vhost's map traced.
	traced series[*traced]

	// basisFloor is the least Preview.Basis. The last entry that touched an object is in its changedAt,
	// or in queuesChangedAt, and is 0 after a load. So the floor is at least the first entry since the
	// load, and 0 before that. No command reads these indexes, which differ between replicas.
	basisFloor      uint64
	queuesChangedAt *[changeSlots]uint64

	counts SessionCounts

	// looping has the searches that have lately found a looping message. No command reads it.
	looping []*loop

	// conflicts has the sessions that two clients have lately competed for. No command reads it.
	conflicts []*conflict
	// shortExpiries lists queues of fragments by their last expiry of a short TTL. No command reads it.
	shortExpiries []shortExpiry

	agenda

	// Reused memory, which reads need too.
	coder   codec.Coder
	hashing []byte
}

// groupWide is the part of the state that belongs to the whole group, and links no objects.
type groupWide struct {
	config
	header header
	work   Work

	// fingerprint is updated with every change.
	//
	// Invariant: equal to Recompute().
	fingerprint uint64

	// live counts the references to message contents in the log, so that the store knows which
	// contents it must keep.
	//
	// Invariant: equal to a count over all rows, ready messages and deliveries.
	live logref.Counts
}

// config does not change while entries are applied.
type config struct {
	group    uint64
	bounds   bounds
	budget   budget
	reads    uint64                       // the highest feature level that this version reads
	sides    []flagged                    // the side tables
	skip     func(CommandID, []byte) bool // nil unless an operator has set commands to skip
	observer *observation                 // nil except in a search of the message history
}

// agenda indexes the work of future Ticks. It is derived from the rows.
type agenda struct {
	// returns and timers have the earliest timer from each vhost's heap of the same name.
	returns timers
	timers  timers

	// draining has the vhosts for which Ticks must free memory, by number.
	//
	// Invariant: exactly those that are deleted, or that have pending purges and are not receiving
	// a move's contents.
	draining []*vhost

	// behind has the vhosts whose turn comes with the next Tick, by number.
	//
	// Invariant: exactly those that have deferred commands.
	behind []*vhost

	// busy tells whether any vhost may be over its share of work, without visiting them.
	//
	// Invariant: no vhost's Busy is later.
	busy int64
}

// current describes the entry and the command that are being applied.
//
// Invariant: between entries, data, resumed and standIn.channel are nil.
type current struct {
	context

	data      []byte
	fence     *Fence     // of the cluster that wrote the entry
	replaying bool       // the entry was replicated from a primary
	muted     Fence      // the fence for a standby's own entries, which must not change replicated state
	nowhere   Effects    // discards the effects of replayed entries
	replayed  *Effects   // receives the trace steps of a replayed entry
	kept      []Kept     // this entry's changes to streams
	dueLeft   int        // timers and expiries that this entry may still process
	clearLeft int        // purged messages and objects that this entry may still free
	wary      bool       // some vhost may be over its share, or has deferred commands
	letters   letterWork // work on the dead letters whose records came with this entry

	batch      entry.Batch
	opened     opened
	commandAt  int              // the command's offset in batch
	cascade    int              // dead letters made from messages that this command enqueued
	payer      *vhost           // is charged for the steps; may be nil
	resumed    *deferredCommand // the command's row, if it was deferred
	unfinished bool             // the deferred command must continue in a later entry
	cause      Fault            // why deliveries are requeued without a settlement, for traces
	actor      string           // the user of the command, for events; "" for the broker
	multiple   bool             // the settlement covers all tags up to its last one
	notBefore  int64            // stamp before which requeued messages stay delayed; 0 for none
	horizon    int64            // messages that expired after this stamp wait for an earlier timer; 0 for none
	standIn    standIn
}

// atRest reports whether nothing is left of the entry's commands.
func (m *Machine) atRest() bool {
	pending := len(m.touched) + len(m.unsealed) + len(m.waiting) + len(m.owing) + len(m.doomed)
	return pending == 0 && m.resumed == nil && m.standIn.channel == nil
}

// scratch is reused memory, so that a message needs no allocation.
type scratch struct {

	// Each of these is filled by the function that decodes its command, which then passes it on as a
	// parameter. No other function reads the field.
	publish *publication
	settle  entry.Settle
	written entry.Written

	laterRoutes      []uint32             // buffer for the queue ids of a delayed or committed message
	deadLetterRoutes []uint32             // buffer for the queue ids of a dead letter
	unread           bool                 // the router asked for a dead letter's headers, which are not read yet
	noHeaders        func() message.Table // missingHeaders, bound once
}

// New returns the empty state of a group.
func New(group uint64) *Machine {
	m := &Machine{View: View{
		config:     config{group: group, bounds: ourBounds, budget: ourBudget, reads: entry.Level, sides: sideTables},
		vhost:      make(map[string]*vhost),
		session:    make(map[uint64]*session),
		systemRows: make(map[system.Row]*systemRow),
	}}
	m.context.groupWide = &m.View.groupWide
	m.local.local, m.link.local = true, true
	m.muted = mutedFence()
	m.queuesChangedAt = new([changeSlots]uint64)
	m.fence = &m.link.Fence
	m.publish = newPublication()
	m.noHeaders = m.missingHeaders
	m.fingerprint = m.Recompute()
	m.each(func(o object) { o.state().hash = m.rowHash(o) })
	return m
}

// Group returns the id of the Raft group.
func (m *View) Group() uint64 { return m.group }

// ClusterID returns the cluster's UUID, or "" before ClusterInit.
func (m *View) ClusterID() string { return m.local.ClusterID }

// Stamp returns the timestamp of the newest applied entry, in Unix milliseconds.
func (m *View) Stamp() int64 { return m.header.Stamp }

// Apply applies one entry in the format of core/entry, and appends its effects to fx. Empty data,
// as in Raft's own entries, changes nothing. index only goes into Locs; the replicated state does
// not depend on it. Records in effects point into data, which the caller must not change.
//
// Errors wrap entry.ErrUnknown or entry.ErrMalformed. The entry may then be half applied, and the
// group must stop.
func (m *Machine) Apply(index uint64, data []byte, fx *Effects) error {
	if len(m.kept) > 0 { // even for an empty entry, or the store would write them again
		m.forgetKept()
	}
	if len(data) == 0 {
		return nil
	}
	if entry.IsReplay(data) {
		return m.applyReplay(index, data, fx)
	}
	r, err := entry.Read(data)
	if err != nil {
		return m.failed(index, err)
	}
	m.fence = &m.link.Fence
	if m.link.Role == RoleStandby {
		// a standby takes its time from the primary
		m.fence = &m.muted
		r.Stamp = 0
	}
	return m.run(index, data, r, fx)
}

func (m *Machine) failed(index uint64, err error) error {
	return fmt.Errorf("entry %d of group %d: %w", index, m.group, err)
}

// run applies the batches of an entry.
func (m *Machine) run(index uint64, data []byte, r entry.Reader, fx *Effects) (err error) {
	m.index = index
	if m.basisFloor == 0 {
		m.raiseBasis()
	}
	m.data = data
	m.fx = fx
	m.dueLeft = m.bounds.dues
	m.clearLeft = m.bounds.clears
	if r.Stamp > m.header.Stamp {
		m.noteDowntime(r.Stamp)
		m.header.Stamp = r.Stamp
		m.touch(&m.header)
	}
	m.relaxed = r.Relaxed() && m.has(feature.SyncPoints)
	m.wary = len(m.behind) > 0 || m.overShare(m.busy)
	m.letters = letterWork{}
	for b, ok := r.Next(); ok; b, ok = r.Next() {
		if err = m.applyBatch(b); err != nil {
			break
		}
	}
	if err == nil {
		err = r.Err()
	}
	if len(m.unsealed) > 0 {
		m.sealTranscripts()
	}
	m.settleRows()
	invariant.Check(err != nil || m.atRest(), "an entry has left work that only its own commands would do")
	m.data = nil
	m.fx = nil
	m.batch = entry.Batch{}
	if err != nil {
		return m.failed(index, err)
	}
	return nil
}

// applyBatch applies a batch exactly once, in its node's order. It ignores a batch that is a
// duplicate, out of order, or from an earlier registration.
func (m *Machine) applyBatch(b entry.Batch) error {
	m.batch = b
	m.opened = opened{}
	m.commandAt = 0
	if b.Incarnation != 0 {
		n := m.node(b.Node)
		registered := n != nil && n.Up && n.Incarnation == b.Incarnation
		if m.fence == &m.muted || !registered || b.Seq != n.Seq+1 {
			return nil
		}
		n.Seq = b.Seq
		m.touch(n)
		m.askForCheck()
	}
	m.steps = 0
	for rest := b.Commands; len(rest) > 0; {
		var err error
		m.commandAt = len(b.Commands) - len(rest)
		switch {
		case m.skip != nil && m.skip(m.commandID(), rest):
			rest, err = m.skipNext(rest)
		case m.fence.Fenced:
			rest, err = m.applyFenced(rest)
		case m.wary || endsRoutes[rest[0]]:
			rest, err = m.admitNext(rest)
		default:
			rest, err = m.applyNext(rest)
		}
		if err != nil {
			return err
		}
		if len(m.waiting) > 0 || len(m.owing) > 0 {
			m.serve()
		}
		m.endCommand()
	}
	return nil
}

// begin resets the per-command state. Timers and tasks call it too.
func (m *Machine) begin() {
	m.commands++
	m.steps += stepsCommand
	m.cascade = 0
	m.multiple = false
}

// applyNext applies the first command of b and returns the rest. Per-message commands are decoded
// into reused structs.
func (m *Machine) applyNext(b []byte) (rest []byte, err error) {
	m.begin()
	switch entry.Kind(b[0]) {
	case entry.KindPublish:
		p := m.publish
		if rest, err = entry.DecodePublish(b, &p.cmd); err != nil {
			return rest, err
		}
		p.loc = m.locOf(rest, len(p.cmd.Record))
		if p.cmd.Retain || p.cmd.Receipt != 0 {
			m.applyTopicPublish(p)
		} else {
			m.applyPublish(p)
		}
		return rest, nil
	case entry.KindSettle:
		if rest, err = entry.DecodeSettle(b, &m.settle); err == nil {
			m.applySettle(&m.settle)
		}
		return rest, err
	case entry.KindWritten:
		if rest, err = entry.DecodeWritten(b, &m.written); err == nil {
			m.applyWritten(&m.written)
		}
		return rest, err
	}
	cmd, rest, err := m.decode(b)
	if err != nil {
		return nil, err
	}
	switch x := cmd.(type) {
	case *entry.Fragment:
		m.applyPiece(x, m.locOf(rest, len(x.Piece)))
	case *entry.SubscriberOpen:
		m.applySubscriberOpen(x, m.locOf(rest, len(x.Will)))
	case *entry.CopyContent:
		m.applyCopyContent(x, m.locOf(rest, len(x.Content)))
	case *entry.CopyState:
		m.steps += stepsDecode + stepsByte*min(len(b)-len(rest), argumentsMax)
		m.applyCopyState(x, m.locOf(rest, len(x.State)))
	case *entry.RestorePart:
		m.applyRestorePart(x, m.locOf(rest, len(x.Items)))
	case *entry.PullPart:
		m.applyPullPart(x, m.locOf(rest, len(x.Piece)))
	case *entry.PullAccept:
		m.applyPullAccept(x, m.locOf(rest, len(x.Record)))
	default:
		m.steps += stepsDecode + stepsByte*min(len(b)-len(rest), argumentsMax)
		m.noteActor(cmd)
		m.apply(cmd)
		m.actor = ""
	}
	return rest, nil
}

// locOf returns the location in the log of the current command's last size bytes. rest is the part
// of the batch after the command.
func (m *Machine) locOf(rest []byte, size int) message.Loc {
	if m.resumed != nil {
		return m.resumed.Loc
	}
	return message.NewLoc(m.index, m.batch.Offset+len(m.batch.Commands)-len(rest)-size)
}

func (m *Machine) apply(cmd entry.Command) {
	switch x := cmd.(type) {
	case *entry.NodeUp:
		m.applyNodeUp(x)
	case *entry.NodeDown:
		m.applyNodeDown(x)
	case *entry.NodeAlarm:
		m.applyNodeAlarm(x)
	case *entry.LeaderUp:
		m.applyLeaderUp(x)
	case *entry.LevelRaise:
		m.applyLevelRaise(x)
	case *entry.Relax:
		m.applyRelax(x)
	case *entry.SyncPoint:
		m.applySyncPoint()
	case *entry.ConsumerTimeout:
		m.applyConsumerTimeout(x)
	case *entry.ReplicationMode:
		m.applyReplicationMode(x)
	case *entry.ClientRules:
		m.applyClientRules(x)
	case *entry.QuorumRules:
		m.applyQuorumRules(x)
	case *entry.Quotas:
		m.applyQuotas(x)
	case *entry.WatchStalls:
		m.applyWatchStalls(x)
	case *entry.Waiting:
		m.applyWaiting(x)
	case *entry.Tick:
		m.applyTick()
	case *entry.ClusterInit:
		m.applyClusterInit(x)
	case *entry.VhostCreate:
		m.applyVhostCreate(x, "")
		m.refreshModes(x.Kind())
	case *entry.VhostDelete:
		m.applyVhostDelete(x)
	case *entry.VhostLimit:
		m.applyVhostLimit(x)
	case *entry.VhostParameter:
		m.applyVhostParameter(x)
	case *entry.PolicySet:
		m.applyPolicyChange(x.Vhost, x)
	case *entry.PolicyDelete:
		m.applyPolicyChange(x.Vhost, x)
	case *entry.Attach:
		m.applyAttach(&entry.AttachOwned{AttachClient: entry.AttachClient{Attach: *x}})
	case *entry.AttachClient:
		m.applyAttach(&entry.AttachOwned{AttachClient: *x})
	case *entry.AttachOwned:
		m.applyAttach(x)
	case *entry.AttachWill:
		m.applyAttachWill(x)
	case *entry.AttachEarly:
		m.applyAttachEarly(x)
	case *entry.AnsweredEarly:
		m.applyAnsweredEarly(x)
	case *entry.Drain:
		m.applyDrain(x)
	case *entry.Barrier:
		m.applyBarrier(x)
	case *entry.Bar:
		m.applyBar(x)
	case *entry.SetProtocol:
		m.applySetProtocol(x)
	case *entry.Detach:
		m.applyDetach(x)
	case *entry.End:
		m.applyEnd(x)
	case *entry.Answered:
		m.applyAnswered(x)
	case *entry.Abandoned:
		m.applyAbandoned(x)
	case *entry.Unreadable:
		m.applyUnreadable(x)
	case *entry.Revoked:
		m.applyRevoked(x)
	case *entry.Unsent:
		m.applyUnsent(x)
	case *entry.SubscriberUpdate:
		m.applySubscriberUpdate(x)
	case *entry.SubscriberSlow:
		m.applySubscriberSlow(x)
	case *entry.SubscriberSent:
		m.applySubscriberSent(x)
	case *entry.Subscribe:
		m.applySubscribe(x)
	case *entry.Unsubscribe:
		m.applyUnsubscribe(x)
	case *entry.Handshake:
		m.applyHandshake(x)
	case *entry.SessionStatus:
		m.applySessionStatus(x)
	case *entry.NodeAddress:
		m.applyNodeAddress(x)
	case *entry.RetainedRead:
		m.applyRetainedRead(x)
	case *entry.LetterRead:
		m.applyLetterRead(x)
	case *entry.PullOffer:
		m.applyPullOffer(x)
	case *entry.Refuse:
		m.applyRefuse(x)
	case *entry.CopyStep:
		m.applyCopyStep(x)
	case *entry.SessionClose:
		m.applySessionClose(x)
	case *entry.SessionHandOver:
		m.applySessionHandOver(x)
	default:
		if !m.applyExact(cmd) && !m.applySystem(cmd) && !m.applyLink(cmd) && !m.applyToFragment(cmd) {
			m.applyOnChannel(cmd)
		}
	}
}

func (m *Machine) applyOnChannel(cmd entry.Command) {
	switch x := cmd.(type) {
	case *entry.ChannelOpen:
		m.applyChannelOpen(x, false)
	case *entry.ChannelClose:
		m.applyChannelClose(x)
	case *entry.ConfirmSelect:
		m.applyConfirmSelect(x)
	case *entry.Qos:
		m.applyQos(x, false)
	case *entry.ExchangeDeclare:
		m.applyExchangeDeclare(x)
	case *entry.ExchangeDelete:
		m.applyExchangeDelete(x)
	case *entry.ExchangeBind:
		m.applyBind(&x.Binding, entry.KindExchangeBind)
	case *entry.ExchangeUnbind:
		m.applyUnbind(&x.Binding, entry.KindExchangeUnbind)
	case *entry.QueueBind:
		m.applyBind(&x.Binding, entry.KindQueueBind)
	case *entry.QueueUnbind:
		m.applyUnbind(&x.Binding, entry.KindQueueUnbind)
	case *entry.QueueDeclare:
		m.applyQueueDeclare(x)
	case *entry.QueueDelete:
		m.applyQueueDelete(x)
	case *entry.QueuePurge:
		m.applyQueuePurge(x)
	case *entry.QueuePause:
		m.applyQueuePause(x)
	case *entry.RetainedDelete:
		m.applyRetainedDelete(x)
	case *entry.Move:
		m.applyMove(x)
	case *entry.StreamTruncate:
		m.applyStreamTruncate(x)
	case *entry.Tally:
		m.applyTally(x)
	case *entry.Remove:
		m.applyRemove(x)
	case *entry.DelayEnd:
		m.applyDelayEnd(x)
	case *entry.Consume:
		m.applyConsume(x)
	case *entry.Cancel:
		m.applyCancel(x)
	case *entry.Progress:
		m.applyProgress(x)
	case *entry.ReaderNote:
		m.applyReaderNote(x)
	case *entry.PositionSet:
		m.applyPositionSet(x)
	case *entry.Discharge:
		m.applyDischarge(x)
	case *entry.Modify:
		m.applyModify(x)
	case *entry.Credit:
		m.applyCredit(x)
	case *entry.Browse:
		m.applyBrowse(x)
	case *entry.Get:
		m.applyGet(x)
	case *entry.Recover:
		m.applyRecover(x)
	case *entry.TxSelect:
		m.applyTxSelect(x)
	case *entry.TxCommit:
		m.applyTxCommit(x)
	case *entry.TxRollback:
		m.applyTxRollback(x)
	}
}

// Applying returns the index of the entry that was last passed to Apply, or 0 if there was none
// since the machine was loaded.
func (m *View) Applying() uint64 { return m.index }
