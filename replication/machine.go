package replication

import (
	"context"
	"io"
)

// Machine is a group's state machine. It uses only standard types, so that core/store's Group
// implements it without importing this package.
//
// At start, the group calls Applied, and then Apply for each later entry. A snapshot is taken at
// the newest checkpoint.
type Machine interface {
	// Apply applies a committed entry. Errors stop the group (an unknown version, damage).
	Apply(index, term uint64, data []byte) error
	// ApplyConf records a membership change and its index. The checkpoint that carries it is on disk
	// when it returns.
	ApplyConf(index, term uint64, conf []byte) error
	// Round ends a run of Apply calls, and delivers the effects that they have collected.
	Round()
	// Applied returns the last entry applied. Safe from any goroutine.
	Applied() (index, term uint64)
	// Durable returns the entry of the newest checkpoint on disk. A restart replays the log after it.
	// Safe from any goroutine.
	Durable() (index, term uint64)
	// Conf returns the membership last recorded by ApplyConf or Install, or nil. The state machine
	// does not interpret it.
	Conf() []byte
	// Checkpoint starts writing the state's changes since the last checkpoint to disk, and calls
	// done, from any goroutine, when they are durable. It returns false and does nothing while
	// another checkpoint is running.
	Checkpoint(done func(error)) bool
	// PrepareCheckpoint does a short part of the next Checkpoint's work, or returns false.
	PrepareCheckpoint() bool

	// Incarnation returns a node's registration: its newest incarnation, the nonce that it registered
	// with, and the sequence number of its last batch. The nonce is 0 if the node was marked down
	// (NodeDown) or has never registered. A node that was marked down can register again only with a
	// new nonce, because a repeated NodeUp may be applied after the NodeDown.
	Incarnation(node uint64) (incarnation, nonce, seq uint64)
	// Stamp returns the newest timestamp applied, in Unix ms. NextDeadline returns the time at which
	// the next Tick is needed, or 0 if none is.
	Stamp() int64
	NextDeadline() int64
	// Fingerprint returns a hash of the state.
	Fingerprint() uint64
	// Relaxes reports whether the group has the confirmed class, and whether its next entry may be
	// relaxed. Applying commands from SubmitRelaxed must not make it unsafe to relax later entries,
	// because the leader does not ask again in between. It needs the Codec's functions for relaxed entries.
	Relaxes() (class, now bool)

	// Standing returns whether the group is a standby, the index in the primary's log up to which it
	// has replayed, and the index in its own log at which it was promoted (0 if never).
	Standing() (standby bool, position, since uint64)
	// RollingHash is the wrapping sum of Codec.Hash over the log up to the last entry applied, and
	// that entry's index. Safe from any goroutine.
	RollingHash() (index, hash uint64)

	// Live counts the state's references to message bodies in the entries with from <= index < to,
	// and the bytes that they refer to.
	Live(from, to uint64) (references int, bytes int64)
	// Evacuate copies the message bodies that are still needed from the entries with from <= index <
	// to into the store. done is called, from any goroutine, when the copies are on disk. From then
	// on the state machine does not read those entries.
	Evacuate(from, to uint64, done func(error))
	// MovedBytes estimates the size of the bodies that Evacuate has copied, and that are still needed.
	MovedBytes() int64
	// Sharing estimates how many times Live counts the average byte, as of the newest checkpoint. It
	// may be slow. Safe from any goroutine.
	Sharing(ctx context.Context) (float64, error)
	// Replaces reports whether the stored state has an intact copy of what it needs from these entries.
	Replaces(first, last uint64) bool
	// HasIntactStreams reports whether the streams have every message.
	HasIntactStreams() bool

	// Snapshot takes a consistent snapshot, which includes the message bodies that the state refers
	// to. The caller must close it.
	Snapshot() (Snapshot, error)
	// Stage reads a snapshot from r and stores it on disk, without changing the state. It fails if the
	// snapshot is truncated or its checksum is wrong. Safe from any goroutine, but calls must not
	// overlap.
	Stage(ctx context.Context, r io.Reader) (index, term uint64, conf []byte, err error)
	// Install durably replaces the state by the staged snapshot at index. It must be idempotent: it is
	// called again at start if the log records a snapshot beyond Applied.
	Install(index, term uint64) error

	// The following methods let a node have clients without a replica (see feed). Only the apply
	// goroutine calls them.

	// Gather makes Apply also collect the effects of every node that is not among voters.
	Gather(voters []uint64)
	// Gathered returns the other nodes for which the last Apply has collected effects. It must be
	// called after each Apply.
	Gathered() []uint64
	// Effects encodes the collected effects of one node. bodies has the message bodies that the entry
	// carries; it is nil unless requested, and Deliver works without it. Both belong to the caller.
	Effects(node uint64, withBodies bool) (effects, bodies []byte)
	// Deliver queues effects that another replica has encoded, so that the next call of Round passes
	// them to this node's clients. It may keep the slices.
	Deliver(effects, bodies []byte) error
	// Mute sets whether Apply discards this node's own effects.
	Mute(on bool)
	// Vacate replaces the state by an empty one at index and term, without a membership. It is on
	// disk when Vacate returns.
	Vacate(index, term uint64) error
}

// Snapshot is a consistent copy of a state machine. It is an alias, so that core/store can return
// it without importing this package.
type Snapshot = interface {
	Index() uint64
	Term() uint64
	Conf() []byte
	// WriteTo writes the snapshot, followed by a checksum.
	io.WriterTo
	// WriteWhole is WriteTo for receivers outside the cluster. It includes the messages of streams,
	// which members fetch from each other separately.
	WriteWhole(io.Writer) (int64, error)
	// Retained returns the size of the files that only this snapshot keeps on disk.
	Retained() int64
	io.Closer
}

// Codec encodes log entries. The caller fills it from core/entry, so that this package need not
// import core.
type Codec struct {
	// AppendHeader begins an entry with a timestamp in Unix ms, and AppendBatch adds a node's batch.
	// Incarnation 0 marks control commands.
	AppendHeader func(dst []byte, stamp int64) []byte
	AppendBatch  func(dst []byte, node, incarnation, seq uint64, commands []byte) []byte
	// AppendBatchHead appends only the header of a batch whose commands have the given size. Together
	// with the entry's header it must not exceed 64 bytes. May be nil.
	AppendBatchHead func(dst []byte, node, incarnation, seq uint64, bytes int) []byte
	// These functions encode the control commands.
	NodeUp   func(group, node, nonce uint64) []byte
	NodeDown func(node, incarnation uint64) []byte
	LeaderUp func(node, term uint64) []byte
	Tick     func() []byte
	// These functions are for the confirmed class, and may all be nil. AppendRelaxedHeader is
	// AppendHeader for an entry that IsRelaxed recognizes. PossibleLoss encodes the control command
	// that precedes the LeaderUp of a leader that may lack committed entries, in any class.
	AppendRelaxedHeader func(dst []byte, stamp int64) []byte
	IsRelaxed           func(data []byte) bool
	PossibleLoss        func() []byte
	// Hash returns an entry's contribution to the log's rolling hash. data is nil for Raft's empty and
	// membership entries.
	Hash func(index, term uint64, data []byte) uint64
}

// Observer has callbacks for events in a node's groups. Each may be nil, and none may block.
type Observer struct {
	// Registered is called when the node has registered in a group, so that Submit works.
	Registered func(group, incarnation uint64)
	// Unregistered is called when the node has lost its registration: it was declared down, another
	// process registered with its id, a snapshot was installed, or there was no leader for too long.
	// The group's clients must be closed with reason. Registered follows when the node has recovered.
	Unregistered func(group uint64, reason string)
	// Leader is called when a group's leader or term changes. leader is 0 if none is known.
	Leader func(group, leader, term uint64)
	// Covered is called when this node or a peer has learnt that the named standby has durably stored
	// the group's entries up to index.
	Covered func(name string, group, index uint64)
	// Synced is called with the duration of each sync of the log.
	Synced func(seconds float64)
	// Changed is called when a group's Status shows another applied entry, leader, term, role,
	// membership or error. The group's status is locked during the call, so it must not call Status,
	// Changed or Await.
	Changed func()
}
