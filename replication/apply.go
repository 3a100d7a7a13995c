package replication

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/invariant"
	"github.com/understudy-mq/understudy/internal/panics"
)

// work is one item for a group's apply goroutine. Exactly one of entries, install, held, feed and
// task is set.
type work struct {
	entries   []*pb.Entry
	confs     [][]byte // the membership after each change among entries, in order
	install   *pb.SnapshotMetadata
	conf      []byte // the membership in the snapshot to install
	responses []*pb.Message
	held      bool          // the item only delivers responses of the log, after an earlier snapshot installation
	feed      func() error  // updates the feed or the feed buffers; an error stops the group
	task      func(Machine) // called with nil once the group has stopped, because an entry may be half applied
	rebuilds  bool          // the function feed replaces the state, and so begins a new generation
}

// registered is a node's registration as recorded in the state machine.
type registered struct{ node, incarnation, nonce, seq uint64 }

// report carries the results of one run of the apply goroutine to the group's goroutine.
type report struct {
	// generation identifies the state to which the run applied its entries: see Group.generation.
	generation uint64

	index     uint64 // the index of the last entry applied
	leadTerm  uint64 // the newest term of which a non-empty entry was applied
	entries   int    // the number of this run's non-empty entries of leadTerm; bytes is their size
	bytes     int
	nodes     []registered
	stamp     int64  // Machine.Stamp
	deadline  int64  // Machine.NextDeadline
	print     uint64 // Machine.Fingerprint
	term      uint64 // the term of the last entry applied
	standby   bool
	position  uint64               // on a standby, the index of the primary's last replayed entry
	since     uint64               // the index in this group's log at which it was promoted
	installed *pb.SnapshotMetadata // the snapshot that this run has installed, or nil
	conf      []byte               // that snapshot's membership
	summary   []byte
	news      bool // the summary has changed
	err       error

	relaxes, relaxesNow bool // the results of Machine.Relaxes
}

// applier runs a group's state machine. Work is done strictly in the order of the calls of put. The
// fields without a lock or an atomic type belong to the apply goroutine.
type applier struct {
	machine Machine
	watch   func() []uint64       // returns the nodes whose registrations are reported
	stored  func([]*pb.Message)   // delivers Raft's storage responses
	report  func(*report)         // passes a report to the group's goroutine
	summary func() ([]byte, bool) // Options.Summary for this group; may be nil

	mu    sync.Mutex // guards queue and held
	queue []work
	// held counts the unfinished items that install a snapshot or wait behind one. While it is above
	// 0, the log's responses pass through the queue, so that Raft gets them in order.
	held int
	wake chan struct{}

	busy   atomic.Bool   // an item is being worked on
	spent  atomic.Int64  // total busy time in nanoseconds
	steps  atomic.Uint64 // counts the entries and items done
	logger *slog.Logger

	installing atomic.Bool // a snapshot is being loaded, which may take minutes and is no stall

	feed    feed
	buffers feedBuffers

	generation uint64 // the number of rebuilds that have reached the state machine; see Group.generation
	spare      []work // the slice that becomes queue at the next step
	// failed is the first error or panic of the state machine, and is never cleared. An entry may
	// then be half applied, so no further work reaches the state machine, and no effects are
	// delivered.
	failed error
}

func newApplier(m Machine) *applier {
	return &applier{machine: m, wake: make(chan struct{}, 1), feed: feed{machine: m}, buffers: feedBuffers{machine: m}}
}

func (a *applier) put(w work) {
	a.mu.Lock()
	a.queue = append(a.queue, w)
	if w.held || w.install != nil {
		a.held++
	}
	a.mu.Unlock()
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// holding reports whether the log's responses must pass through the apply queue, so that they do
// not overtake a snapshot installation.
func (a *applier) holding() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.held > 0
}

// step processes all queued work, and reports whether there was any.
func (a *applier) step() bool {
	a.mu.Lock()
	items := a.queue
	a.queue = a.spare[:0]
	a.mu.Unlock()
	if len(items) == 0 {
		a.spare = items
		return false
	}
	a.busy.Store(true)
	began := time.Now()
	defer func() {
		a.spent.Add(int64(time.Since(began)))
		a.busy.Store(false)
	}()
	r := &report{generation: a.generation}
	var responses []*pb.Message
	applied := false
	for i := range items {
		w := &items[i]
		applied = applied || w.entries != nil
		if w.rebuilds {
			a.flush(&responses) // the stopped Raft's responses must not reach the restarted one
			a.generation++
		}
		a.do(w, r)
		if w.install != nil || w.held {
			a.flush(&responses)
			if w.install != nil && r.err == nil {
				a.round()
				a.finish(r) // report before responding: Raft's next steps depend on the new membership
				r, applied = &report{generation: a.generation}, false
			}
			a.stored(w.responses)
			a.release()
			continue
		}
		responses = append(responses, w.responses...)
	}
	if applied || a.feed.delivered {
		a.round()
	}
	a.flush(&responses)
	if applied || r.err != nil {
		a.finish(r)
	}
	clear(items)
	a.spare = items
	return true
}

// contained runs f, unless the group has failed. A panic stops the group.
func (a *applier) contained(f func()) {
	if a.failed != nil {
		return
	}
	if err := panics.Try(a.logger, panics.Apply, func() error {
		f()
		return nil
	}); err != nil {
		index, _ := a.machine.Applied()
		a.failed = fmt.Errorf("after entry %d: %w", index, err)
	}
	a.steps.Add(1)
}

// round delivers the effects of the applied entries. It does nothing after a failure, because the
// state machine may be halfway through an entry.
func (a *applier) round() {
	a.feed.delivered = false
	a.contained(func() {
		a.buffers.round()
		a.machine.Round()
	})
}

func (a *applier) flush(responses *[]*pb.Message) {
	if len(*responses) > 0 {
		a.stored(*responses)
		*responses = nil
	}
}

func (a *applier) release() {
	a.mu.Lock()
	a.held--
	invariant.Check(a.held >= 0, "the log's responses can overtake a snapshot")
	a.mu.Unlock()
}

func (a *applier) do(w *work, r *report) {
	switch {
	case a.failed != nil && w.task != nil:
		w.task(nil)
	case a.failed != nil:
	case w.task != nil:
		a.contained(func() { w.task(a.machine) })
	case w.feed != nil:
		a.contained(func() {
			if err := w.feed(); err != nil {
				a.failed = err
			}
		})
	case w.install != nil:
		a.contained(func() { a.install(w, r) })
	case w.entries != nil:
		a.contained(func() { a.apply(w, r) })
	}
	if a.failed != nil {
		r.err = a.failed
		w.responses = nil
	}
}

func (a *applier) install(w *work, r *report) {
	a.installing.Store(true)
	defer a.installing.Store(false)
	index := w.install.GetIndex()
	term := w.install.GetTerm()
	a.machine.Round() // deliver the pending effects, which Install would drop
	a.feed.resume()
	err := a.machine.Install(index, term)
	if err == nil {
		err = a.buffers.reset()
	}
	if err != nil {
		a.failed = fmt.Errorf("install the snapshot at %d: %w", index, err)
		return
	}
	r.installed = w.install
	r.conf = w.conf
}

func (a *applier) apply(w *work, r *report) {
	confs := w.confs
	for _, e := range w.entries {
		index, term := e.GetIndex(), e.GetTerm()
		if invariant.Enabled {
			applied, _ := a.machine.Applied()
			invariant.Check(index == applied+1, "an entry is applied twice, or one is skipped")
		}
		var err error
		if e.GetType() == pb.EntryNormal {
			a.feed.before(index)
			if err = a.machine.Apply(index, term, e.GetData()); err == nil {
				a.buffers.gather(index)
			}
			r.count(term, len(e.GetData()))
		} else {
			if err = a.machine.ApplyConf(index, term, confs[0]); err == nil {
				err = a.buffers.configure(index, confs[0])
			}
			confs = confs[1:]
		}
		if err != nil {
			a.failed = fmt.Errorf("apply entry %d of term %d: %w", index, term, err)
			return
		}
		a.steps.Add(1)
	}
}

func (r *report) count(term uint64, size int) {
	if size == 0 {
		return
	}
	if term != r.leadTerm {
		r.leadTerm = term
		r.entries = 0
		r.bytes = 0
	}
	r.entries++
	r.bytes += size
}

func (a *applier) finish(r *report) {
	a.contained(func() { a.survey(r) })
	r.err = a.failed
	a.report(r)
}

// survey copies the state machine's position, registrations and deadline into the report.
func (a *applier) survey(r *report) {
	ids := a.watch()
	r.nodes = make([]registered, 0, len(ids))
	for _, id := range ids {
		l := registered{node: id}
		l.incarnation, l.nonce, l.seq = a.machine.Incarnation(id)
		r.nodes = append(r.nodes, l)
	}
	r.index, r.term = a.machine.Applied()
	r.standby, r.position, r.since = a.machine.Standing()
	r.stamp = a.machine.Stamp()
	r.deadline = a.machine.NextDeadline()
	r.print = a.machine.Fingerprint()
	r.relaxes, r.relaxesNow = a.machine.Relaxes()
	if a.summary != nil {
		r.summary, r.news = a.summary()
	}
}
