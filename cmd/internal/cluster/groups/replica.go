package groups

import (
	"errors"
	"sync/atomic"

	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/session"
)

// Replica is one group on this node. Its state is opened before its Raft group starts, so it can
// be handed to the broker early. While the group is remote, State is empty.
type Replica struct {
	ID    uint64
	State *store.Group

	set         *Set
	raft        atomic.Pointer[replication.Group]
	lastAtStart uint64 // last index of the log when the process started; written before raft
	registered  atomic.Bool
	opened      atomic.Bool
	answered    atomic.Uint64 // the last entry that another node's answer to a Query reflected

	sent, received atomic.Pointer[codedSummary] // the last summary that was encoded, and decoded

	fetchedFrom atomic.Uint64 // the node that answered the last Request
	fetching    chan struct{} // a semaphore that limits concurrent calls of TryFetch
	pins        pins
}

func (s *Set) newReplica(id uint64) *Replica {
	return &Replica{ID: id, set: s, fetching: make(chan struct{}, groupFetchesAtOnce)}
}

var (
	_ session.Submitter = (*Replica)(nil)
	_ session.Contents  = (*Replica)(nil)
)

var errStarting = errors.New("node is starting")

// Raft returns the running Raft group, or nil before Set.Attach.
func (r *Replica) Raft() *replication.Group { return r.raft.Load() }

func (r *Replica) attach(g *replication.Group) {
	r.lastAtStart = g.Status().LastIndex
	r.raft.Store(g)
}

// Local reports whether this node has the group's state. That is assumed before Set.Attach.
func (r *Replica) Local() bool {
	g := r.Raft()
	return g == nil || g.HasReplica()
}

// IsNew reports whether an entry was added to the log after this process started.
func (r *Replica) IsNew(index uint64) bool { return r.Raft() != nil && index > r.lastAtStart }

// AwaitTurn implements session.Submitter.
func (r *Replica) AwaitTurn(vhost string, bytes int) (end func(bytes int)) {
	if g := r.Raft(); g != nil {
		return g.AwaitTurn(vhost, bytes)
	}
	return func(int) {}
}

// Submit implements session.Submitter.
func (r *Replica) Submit(commands []byte, n int) error {
	if g := r.Raft(); g != nil {
		return g.Submit(commands, n)
	}
	return errStarting
}

// SubmitJoined implements session.Submitter.
func (r *Replica) SubmitJoined(pieces [][]byte, n int) error {
	if g := r.Raft(); g != nil {
		return g.SubmitJoined(pieces, n)
	}
	return errStarting
}

// SubmitLater implements session.Submitter.
func (r *Replica) SubmitLater(commands []byte, n int) error {
	if g := r.Raft(); g != nil {
		return g.SubmitLater(commands, n)
	}
	return errStarting
}

// SubmitRelaxed implements session.Submitter.
func (r *Replica) SubmitRelaxed(commands []byte, n int, later bool) error {
	if g := r.Raft(); g != nil {
		return g.SubmitRelaxed(commands, n, later)
	}
	return errStarting
}

func (r *Replica) readEntry(index uint64, offset, size int) ([]byte, error) {
	if g := r.Raft(); g != nil {
		return g.ReadEntry(index, offset, size)
	}
	return nil, errStarting
}

func (r *Replica) checksum(index, term uint64) (crc uint32, known bool) {
	if g := r.Raft(); g != nil {
		return g.Checksum(index, term)
	}
	return 0, false
}
