package store

import (
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// machine is the part of *core.Machine that the store uses. The methods are documented there.
type machine interface {
	Apply(index uint64, data []byte, fx *core.Effects) error
	Stamp() int64
	NextDeadline() int64
	Incarnation(node uint64) (incarnation, nonce, seq uint64)
	Fingerprint() uint64
	Standing() (standby bool, position, since uint64)

	Changed() int
	ChangedMessages() int
	Exact()
	CheckpointSome(n int, put func(key, value []byte), del func(key []byte))
	Load(key, value []byte) error
	Loaded() error

	Live(from, to uint64) (references int, bytes int64)
	ReferencesAdded() uint64
	WatchReferences(below uint64)
	SetFloor(index uint64)
	TakeReferences(begun, ended func(message.Loc))
	Kept() []core.Kept
	Streams(visit func(stream uint64, runs [][2]uint64))
}

// machineKind has the functions that create a type of state machine and interpret its rows.
type machineKind struct {
	make        func(group uint64) machine
	rowContents func(key, value []byte, visit func(message.Loc, uint32)) error
	localRow    func(key []byte) bool // reports whether a row must not be copied to another cluster
	sizes       sizes
}

// sizes divide the work on a large state into parts. Tests use small ones.
type sizes struct {
	zoneBytes int   // of the rows in a zone
	page      int   // contents in a page of a census
	run       int32 // contents in a run
	deletions int   // single contents that a checkpoint deletes in its own batch
	// rowBytes is the compressed size of a snapshot's rows up to which it is loaded beside the old state.
	rowBytes uint64
}

var _ machine = (*core.Machine)(nil)

// coreMachine is the production state machine. Crash tests use a simpler one.
var coreMachine = machineKind{
	make:        func(group uint64) machine { return core.New(group) },
	rowContents: core.RowContents,
	localRow:    core.LocalRow,
	sizes:       sizes{zoneBytes: 32 << 10, page: 64 << 10, run: 512, deletions: 64 << 10, rowBytes: 1 << 20},
}
