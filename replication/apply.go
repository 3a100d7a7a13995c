package replication

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/panics"
)

// work is one item for a group's apply goroutine; exactly one of its parts is set, responses apart.
type work struct {
	entries   []*pb.Entry
	confs     [][]byte // the membership after each change among entries, in order
	install   *pb.SnapshotMetadata
	conf      []byte // of install
	responses []*pb.Message
	held      bool          // responses of the log that had to wait for an install
	feed      func() error  // concerns the feed or the backlogs; an error stops the group
	task      func(Machine) // gets nil once the group has stopped: its machine may be halfway through an entry
}

// registered is a node's registration as the machine has it.
type registered struct{ node, incarnation, nonce, seq uint64 }

// report tells the group's goroutine what the apply goroutine has done in a run.
type report struct {
	index     uint64
	leadTerm  uint64 // the newest term of which a non-empty entry was applied
	entries   int    // non-empty entries of that term in this run, and their bytes
	bytes     int
	nodes     []registered
	stamp     int64
	deadline  int64
	print     uint64
	term      uint64 // of the last entry applied
	standby   bool
	position  uint64 // of a standby
	since     uint64 // own index at which the group was promoted
	installed *pb.SnapshotMetadata
	conf      []byte
	summary   []byte
	news      bool // the summary has changed
	err       error
}

// applier runs a group's machine. Only its goroutine calls the machine.
type applier struct {
	machine Machine
	watch   func() []uint64 // the nodes whose registrations matter
	stored  func([]*pb.Message)
	report  func(*report)
	summary func() ([]byte, bool) // may be nil

	mu    sync.Mutex
	queue []work
	held  int // items in the queue with held responses or an install
	wake  chan struct{}

	busy   atomic.Bool   // an item is being worked on
	spent  atomic.Int64  // the time that it has been busy
	steps  atomic.Uint64 // counts the entries and items done
	logger *slog.Logger

	feed     feed
	backlogs backlogs

	spare  []work
	failed error
}

func newApplier(m Machine) *applier {
	feeder, _ := m.(Feeder)
	return &applier{
		machine: m, wake: make(chan struct{}, 1),
		feed: feed{machine: m, feeder: feeder}, backlogs: backlogs{machine: m, feeder: feeder},
	}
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

// holding says whether responses of the log must pass through the queue, behind an install that is
// under way.
func (a *applier) holding() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.held > 0
}

// step does everything that waits; false if there was nothing.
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
	r := &report{}
	var responses []*pb.Message
	applied := false
	for i := range items {
		w := &items[i]
		applied = applied || w.entries != nil
		a.do(w, r)
		if w.install != nil || w.held {
			a.flush(&responses)
			if w.install != nil && r.err == nil {
				a.round()
				a.finish(r) // ahead of the responses: what raft does next builds on the new membership
				r, applied = &report{}, false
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

// round hands on the effects. A machine that has failed may be halfway through an entry, so neither
// its effects nor its state go anywhere.
func (a *applier) round() {
	a.feed.delivered = false
	a.contained(func() {
		a.backlogs.round()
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
	index := w.install.GetIndex()
	term := w.install.GetTerm()
	if a.feed.feeder != nil {
		a.machine.Round() // Install drops the effects that wait
		a.feed.resume()
	}
	err := a.machine.Install(index, term)
	if err == nil {
		err = a.backlogs.reset()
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
		var err error
		if e.GetType() == pb.EntryNormal {
			a.feed.before(index)
			if err = a.machine.Apply(index, term, e.GetData()); err == nil {
				a.backlogs.gather(index)
			}
			r.count(term, len(e.GetData()))
		} else {
			if err = a.machine.ApplyConf(index, term, confs[0]); err == nil {
				err = a.backlogs.configure(index, confs[0])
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

// survey fills in what the machine says of itself.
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
	r.stamp, r.deadline, r.print = a.machine.Stamp(), a.machine.NextDeadline(), a.machine.Fingerprint()
	if a.summary != nil {
		r.summary, r.news = a.summary()
	}
}
