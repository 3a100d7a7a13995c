package replication

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// batchesInFlight is K: the open batch is sealed while fewer than this many of the node's batches are unapplied.
	batchesInFlight = 4
	batchBytes      = 256 << 10 // a batch is sealed at this size, and ahead of commands that would make it twice as long
	batchCommands   = 4096
	// windowBytes of a node's commands may be unapplied; then Submit blocks. It is far below raft's own limit, so that
	// clients feel back-pressure before raft drops anything.
	windowBytes = 8 << 20
	// bufferBytes is the largest batch buffer kept for reuse, buffersKept how many.
	bufferBytes = 3 * batchBytes
	buffersKept = 16
	// laterDelay is how long commands that nobody waits for may be held back for others to share an entry with, and a
	// disk's sync: at 500 messages a second the acknowledgements then cost none of their own.
	laterDelay = 5 * time.Millisecond
	// joinedHeld long batches are company enough.
	joinedHeld = 8
)

// batch is a sealed run of commands. It is kept until it is seen applied.
type batch struct {
	seq      uint64
	commands []byte
	roomy    []byte // as a forward's
	n        int
	sealed   time.Time
	sent     int // how often
}

// submitter gathers the commands of one node for one group into batches. Submit may be called from any goroutine; the
// group's goroutine takes sealed batches out and says when they are applied.
type submitter struct {
	wake func() // tells the group's goroutine that there is something to take

	mu          sync.Mutex
	room        sync.Cond
	err         error  // why Submit fails; nil while registered
	losses      uint64 // of registrations, so that a blocked Submit notices
	incarnation uint64
	seq         uint64 // of the last batch sealed
	open        []byte
	openN       int
	urgent      bool // somebody waits for what is in open
	later       *time.Timer
	armed       bool    // later is running
	sealed      []batch // sealed because they were full, not yet taken
	held        bool    // those wait for company
	flying      int     // batches taken and unapplied
	bytes       int     // of all commands unapplied
	woken       bool
	free        [][]byte

	leads   atomic.Bool  // this node does; only what a batch costs depends on it
	latency atomic.Int64 // of the newest batch seen applied: nanoseconds since it was sealed
	landed  atomic.Int64 // bytes seen applied since leaders were last balanced
}

func newSubmitter(wake func()) *submitter {
	s := &submitter{wake: wake, err: ErrUnregistered}
	s.room.L = &s.mu
	return s
}

// submit appends n encoded commands to the open batch. It blocks while the node has windowBytes unapplied. What may come
// later waits a little for company.
func (s *submitter) submit(commands []byte, n int, later bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.awaitRoom(len(commands)); err != nil {
		return err
	}
	if s.openN > 0 && (len(s.open)+len(commands) > 2*batchBytes || s.openN+n > batchCommands) {
		s.seal()
	}
	s.open = append(s.open, commands...)
	s.openN += n
	s.bytes += len(commands)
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

// submitJoined is submit for a batch of its own, in memory that can become an entry. It waits a little for company.
func (s *submitter) submitJoined(pieces [][]byte, n int) error {
	roomy, commands := withHeadroom(pieces...)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.awaitRoom(len(commands)); err != nil {
		return err
	}
	held := !s.urgent && !s.due() && len(s.sealed) < joinedHeld
	if s.openN > 0 {
		s.seal()
	}
	s.seq++
	s.sealed = append(s.sealed, batch{seq: s.seq, commands: commands, roomy: roomy, n: n, sealed: time.Now()})
	s.bytes += len(commands)
	if s.held = held; held {
		s.arm()
	}
	s.rouse()
	return nil
}

// awaitRoom waits until so many more bytes may be unapplied. s.mu is held.
func (s *submitter) awaitRoom(bytes int) error {
	losses := s.losses
	for s.err == nil && s.bytes > 0 && s.bytes+bytes > windowBytes {
		s.room.Wait()
	}
	if s.err != nil {
		return s.err
	}
	if s.losses != losses {
		return ErrUnregistered
	}
	return nil
}

// arm makes the open batch urgent in a while.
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
		s.armed, s.held, s.urgent = false, false, s.openN > 0
		s.rouse()
	})
}

// rouse wakes the group's goroutine where there is something for it to take.
func (s *submitter) rouse() {
	if !s.woken && (s.urgent && s.flying < batchesInFlight || s.due()) {
		s.woken = true
		s.wake()
	}
}

// due says whether there are sealed batches that are to go now.
func (s *submitter) due() bool { return len(s.sealed) > 0 && !s.held }

func (s *submitter) seal() {
	s.seq++
	b := batch{seq: s.seq, commands: s.open, n: s.openN, sealed: time.Now()}
	s.open, s.openN, s.urgent, s.held = nil, 0, false, false
	switch n := len(s.free); {
	case len(b.commands) >= inPlaceBytes && cap(b.commands) <= bufferBytes && s.leads.Load():
		// It is copied into its entry now, while it is in the processor's cache, where its buffer stays for the next one.
		s.open = b.commands[:0]
		b.roomy, b.commands = withHeadroom(b.commands)
	case n > 0:
		s.open, s.free = s.free[n-1], s.free[:n-1]
	case len(b.commands) > batchBytes/2: // under load the next one will be as big
		s.open = make([]byte, 0, batchBytes+batchBytes/2)
	}
	s.sealed = append(s.sealed, b)
}

// take moves what is to be sent now behind dst: the full batches that are due, and the open one with them or while few are in flight.
func (s *submitter) take(dst []batch) []batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.woken = false
	if s.urgent && (s.flying < batchesInFlight || s.due()) {
		s.seal()
	}
	if !s.due() {
		return dst
	}
	s.flying += len(s.sealed)
	dst = append(dst, s.sealed...)
	s.sealed = slices.Delete(s.sealed, 0, len(s.sealed))
	if s.armed && s.openN == 0 && s.later.Stop() { // it would wake the node for nothing, or send the next acknowledgement off alone
		s.armed = false
	}
	return dst
}

// applied says that these batches, taken before, are applied. Their buffers are used again, but for those that may be entries now,
// and those that were sent more than once: the transport does not copy them, and may still have a repetition to write.
func (s *submitter) applied(done []batch) {
	if len(done) == 0 {
		return
	}
	s.latency.Store(int64(time.Since(done[len(done)-1].sealed)))
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range done {
		s.bytes -= len(b.commands)
		s.landed.Add(int64(len(b.commands)))
		if b.sent <= 1 && b.roomy == nil && len(s.free) < buffersKept && cap(b.commands) <= bufferBytes {
			s.free = append(s.free, b.commands[:0])
		}
	}
	s.flying -= len(done)
	s.room.Broadcast()
}

// register opens the submitter under an incarnation whose last applied batch is seq.
func (s *submitter) register(incarnation, seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err, s.incarnation, s.seq = nil, incarnation, seq
}

// close drops everything and lets Submit fail with err until register.
func (s *submitter) close(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err, s.incarnation, s.losses = err, 0, s.losses+1
	s.open, s.openN, s.urgent, s.sealed, s.flying, s.bytes, s.free = nil, 0, false, nil, 0, 0, nil
	s.room.Broadcast()
}
