package replication

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/invariant"
)

const (
	// batchesInFlight is K in DESIGN.md: the open batch is sealed while fewer than this many of the
	// node's batches are unapplied.
	batchesInFlight = 4
	// On a slow disk or network, batchesInFlight would make a batch wait for a commit before it is
	// even sent. So while few bytes are unapplied, one more may leave every flightSpacing, up to
	// spacedInFlight. The leader's entries follow the same rule.
	flightSpacing  = time.Millisecond
	spacedInFlight = 32
	spacedBytes    = 16 << 10
	batchBytes     = 256 << 10 // a batch is sealed at this size, and before it would exceed twice that
	batchCommands  = 4096
	// windowBytes limits a node's unapplied commands; beyond it Submit blocks. It is far below
	// Raft's limit, so that clients get back-pressure before Raft drops anything.
	windowBytes = 8 << 20
	// bufferBytes is the largest batch buffer kept for reuse, and buffersKept their number.
	bufferBytes = 3 * batchBytes
	buffersKept = 16
	// laterDelay is how long deferrable commands wait to share an entry and a sync with others. At
	// 500 messages a second, acknowledgements then cause no sync of their own.
	laterDelay = 5 * time.Millisecond
	// joinedHeld is the number of large batches that may wait to be sent together.
	joinedHeld = 8
)

// batch is a sealed sequence of commands. It is kept until this node has applied it.
type batch struct {
	seq      uint64
	commands []byte
	roomy    []byte // the buffer of commands, including its headroom; nil if it has none
	n        int
	bulk     int // bytes that count against the bulk window
	sealed   time.Time
	sent     int  // number of times sent
	relaxed  bool // all commands came from SubmitRelaxed
}

// submitter batches one node's commands for one group. Any goroutine may submit. The group's
// goroutine takes the sealed batches and reports when they are applied.
//
// A command passes through three places in order: the open batch, the list sealed, and
// Group.flight, which it leaves when it is applied. The loss of the registration empties all three.
type submitter struct {
	wake func()               // wakes the group's goroutine to take batches; never blocks
	mono func() time.Duration // the node's monotonic clock

	mu   sync.Mutex // guards all fields below, except the atomic ones
	room sync.Cond  // signalled when bytes falls, when a turn ends, and when err is set
	// err is the reason why Submit fails. register clears it, and close sets it.
	//
	// Invariant: while err is set, the submitter has no commands.
	err error
	// losses counts the calls of close. A Submit that was blocked across one fails even if the node
	// has registered again, because its client's earlier commands were dropped.
	losses uint64
	seq    uint64 // the sequence number of the last sealed batch; each seal adds 1

	open     []byte // the commands of the open batch
	openN    int    // their number
	openBulk int    // their bytes that count against the bulk window
	urgent   bool   // the open batch has a command that must not be deferred; implies openN > 0
	promises bool   // the open batch has a command that did not come from SubmitRelaxed

	later *time.Timer // ends the wait of deferred commands
	armed bool        // the timer later is running

	sealed []batch       // the batches that are sealed and not yet taken, in sequence
	held   bool          // the sealed batches may wait for more, until the timer later fires
	flying int           // the number of batches that are taken and unapplied
	left   time.Duration // when a batch was last taken

	// bytes is the total size of the commands in all three places. It exceeds windowBytes only if a
	// single submit does.
	bytes int
	bulk  bulkWindow
	woken bool     // wake was called, and take has not run since
	free  [][]byte // at most buffersKept buffers for future batches, to which nothing else refers

	small, large *line // by the size of the submit

	leads   atomic.Bool  // this node leads; affects performance only
	latency atomic.Int64 // nanoseconds from sealing to applying the latest batch
	landed  atomic.Int64 // bytes applied since leaders were last balanced
}

func newSubmitter(wake func(), mono func() time.Duration) *submitter {
	s := &submitter{wake: wake, mono: mono, err: ErrUnregistered}
	s.room.L = &s.mu
	s.small = s.newLine()
	s.large = s.newLine()
	return s
}

// submit appends n encoded commands to the open batch. It blocks while the window is full.
// If later is set, the commands may wait for up to laterDelay.
func (s *submitter) submit(commands []byte, n int, later bool) error {
	return s.add(commands, n, later, false)
}

// add appends commands to the open batch, as submit describes. relaxed is set if they come from
// SubmitRelaxed.
func (s *submitter) add(commands []byte, n int, later, relaxed bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.reserve(len(commands)); err != nil {
		return err
	}
	if s.openN > 0 && (len(s.open)+len(commands) > 2*batchBytes || s.openN+n > batchCommands) {
		s.seal()
	}
	s.open = append(s.open, commands...)
	s.openN += n
	s.promises = s.promises || (n > 0 && !relaxed)
	s.openBulk += bulkOf(len(commands))
	if len(s.open) >= batchBytes || s.openN >= batchCommands {
		s.seal()
	}
	if s.openN > 0 && later && !s.urgent {
		s.arm()
	} else if s.openN > 0 {
		s.urgent = true
	}
	s.held = s.held && later
	s.rouse()
	return nil
}

// submitJoined submits the concatenation of pieces as a separate batch that may wait for
// laterDelay. Its memory can become an entry without another copy.
func (s *submitter) submitJoined(pieces [][]byte, n int) error {
	roomy, commands := withHeadroom(pieces...)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.reserve(len(commands)); err != nil {
		return err
	}
	held := !s.urgent && !s.due() && len(s.sealed) < joinedHeld
	if s.openN > 0 {
		s.seal()
	}
	s.seq++
	s.sealed = append(s.sealed, batch{seq: s.seq, commands: commands, roomy: roomy, n: n, bulk: bulkOf(len(commands)), sealed: time.Now()})
	if s.held = held; held {
		s.arm()
	}
	s.rouse()
	return nil
}

// reserve waits until the windows have room for bytes, and takes that room. s.mu is held.
func (s *submitter) reserve(bytes int) error {
	losses, bulk := s.losses, bulkOf(bytes)
	for s.err == nil && !s.hasRoomFor(bytes) {
		s.awaitApplied()
	}
	if s.err != nil {
		return s.err
	}
	if s.losses != losses {
		return ErrUnregistered
	}
	s.bytes += bytes
	s.bulk.unapplied += bulk
	return nil
}

// hasRoomFor reports whether the windows have room for bytes. s.mu is held.
func (s *submitter) hasRoomFor(bytes int) bool {
	return (s.bytes == 0 || s.bytes+bytes <= windowBytes) && (bulkOf(bytes) == 0 || !s.bulk.isFilledBy(s.bulk.unapplied, bulkFloorBytes))
}

// awaitApplied waits until batches are applied or dropped. s.mu is held.
func (s *submitter) awaitApplied() {
	s.held = false // only applying the waiting batches can make room, so they must leave now
	s.rouse()
	s.room.Wait()
}

// arm makes the waiting batches urgent after laterDelay.
func (s *submitter) arm() {
	if s.armed {
		return
	}
	s.armed = true
	if s.later != nil {
		s.later.Reset(laterDelay)
		return
	}
	s.later = time.AfterFunc(laterDelay, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.armed = false
		s.held = false
		s.urgent = s.openN > 0
		s.rouse()
	})
}

// rouse wakes the group's goroutine if it has something to take.
func (s *submitter) rouse() {
	if !s.woken && ((s.urgent && s.mayLeave()) || s.due()) {
		s.woken = true
		s.wake()
	}
}

// mayLeave reports whether the open batch may be sent before it is full.
func (s *submitter) mayLeave() bool {
	return s.flying < batchesInFlight || (s.bytes < spacedBytes && s.flying < spacedInFlight && s.mono()-s.left >= flightSpacing)
}

// due reports whether sealed batches must be sent now.
func (s *submitter) due() bool { return len(s.sealed) > 0 && !s.held }

func (s *submitter) seal() {
	s.seq++
	b := batch{seq: s.seq, commands: s.open, n: s.openN, bulk: s.openBulk, sealed: time.Now(), relaxed: !s.promises}
	s.promises = false
	s.open = nil
	s.openN = 0
	s.openBulk = 0
	s.urgent = false
	s.held = false
	switch n := len(s.free); {
	case len(b.commands) >= inPlaceBytes && cap(b.commands) <= bufferBytes && s.leads.Load():
		// Copy the batch into its entry now, while it is in the CPU cache, and reuse the cached buffer.
		s.open = b.commands[:0]
		b.roomy, b.commands = withHeadroom(b.commands)
	case n > 0:
		s.open = s.free[n-1]
		s.free = s.free[:n-1]
	case len(b.commands) > batchBytes/2: // under load the next batch will be as large
		s.open = make([]byte, 0, batchBytes+batchBytes/2)
	}
	s.sealed = append(s.sealed, b)
}

// take appends the batches that are due to dst. An urgent open batch is sealed and included if
// other batches are leaving or few are in flight.
func (s *submitter) take(dst []batch) []batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.woken = false
	if s.urgent && (s.mayLeave() || s.due()) {
		s.seal()
	}
	if !s.due() {
		return dst
	}
	s.flying, s.left = s.flying+len(s.sealed), s.mono()
	dst = append(dst, s.sealed...)
	s.sealed = slices.Delete(s.sealed, 0, len(s.sealed))
	if s.armed && s.openN == 0 && s.later.Stop() { // nothing is deferred, and the timer would end the next delay early
		s.armed = false
	}
	return dst
}

// applied releases batches that were taken and are now applied. A buffer is reused unless it has
// become an entry, or was sent more than once: the transport does not copy, and may still have a
// retransmission queued.
func (s *submitter) applied(done []batch) {
	if len(done) == 0 {
		return
	}
	now := time.Now()
	s.latency.Store(int64(now.Sub(done[len(done)-1].sealed)))
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil { // a stopping node has dropped the batches while its group was applying them
		return
	}
	for _, b := range done {
		s.bytes -= len(b.commands)
		s.bulk.applied(now, len(b.commands), b.bulk)
		s.landed.Add(int64(len(b.commands)))
		if b.sent <= 1 && b.roomy == nil && len(s.free) < buffersKept && cap(b.commands) <= bufferBytes {
			s.free = append(s.free, b.commands[:0])
		}
	}
	s.flying -= len(done)
	invariant.Check(s.flying >= 0 && s.bytes >= 0, "more was applied than was submitted")
	s.room.Broadcast()
}

// register enables the submitter for a new registration, whose last applied batch is seq.
func (s *submitter) register(seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	invariant.Check(s.openN == 0 && len(s.sealed) == 0, "a new registration would submit the commands of a lost one")
	s.err = nil
	s.seq = seq
}

// close drops all batches, and makes Submit fail with err until the next register.
func (s *submitter) close(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
	s.losses++
	s.open = nil
	s.openN = 0
	s.urgent = false
	s.promises = false
	s.sealed = nil
	s.flying = 0
	s.bytes = 0
	s.free = nil
	s.openBulk = 0
	s.bulk = bulkWindow{}
	s.room.Broadcast()
}
