package endpoint

import (
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

// Bounds of what waits for a slow socket.
const (
	// recordsKeptBytes is how many bytes of delivered records an outbox keeps in memory. Further ones are let go of and
	// read again when their turn comes: they are live in the machine until they are settled or written.
	recordsKeptBytes = 4 << 20
	// answersBytes is how much besides deliveries (answers, returns) may wait before the client is not read any more.
	// Deliveries do not count: not to read the client's acks because it is slow to take deliveries would wedge both.
	answersBytes = 8 << 20
	// eventBytes stands for what an event takes beside its record.
	eventBytes = 256
)

// Notice is a frame that no event asks for, in its place among the events: ahead of event number At.
type Notice struct {
	At    int
	Frame any // the protocol's own: its Sender encodes it when its turn comes
}

// Outbox is what waits to be written to one connection. Safe from any goroutine.
type Outbox struct {
	wake    chan struct{} // one slot: there is something for the writer
	resting atomic.Bool   // there is no writer: who has something for it begins one
	writer  func()

	mu      sync.Mutex
	drained sync.Cond // answers was reduced, or the outbox closed
	closed  bool
	last    bool // nothing comes any more

	events  []session.Event
	notices []Notice
	records int // bytes of delivered records kept
	answers int // bytes of all else
}

// NewOutbox makes an empty one.
func NewOutbox() *Outbox {
	o := &Outbox{wake: make(chan struct{}, 1)}
	o.drained.L = &o.mu
	return o
}

func (o *Outbox) signal() {
	o.hint()
	if o.resting.Load() && o.resting.CompareAndSwap(true, false) {
		go o.writer()
	}
}

// rest lets the writer go, unless there is something for it. What it leaves behind is the next one's from then on.
func (o *Outbox) rest() bool {
	o.mu.Lock()
	if len(o.events)+len(o.notices) == 0 {
		o.events, o.notices = nil, nil
	}
	o.mu.Unlock()
	o.resting.Store(true)
	select {
	case <-o.wake:
		o.hint() // for whoever is the writer now: if not this one, then one that somebody has begun meanwhile
		return !o.resting.CompareAndSwap(true, false)
	default:
		return true
	}
}

func (o *Outbox) hint() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// Push takes over what the machine told. It never blocks.
func (o *Outbox) Push(events []session.Event) {
	if o.add(events) {
		o.signal()
	}
}

// add reports whether the outbox is open and has taken the events.
func (o *Outbox) add(events []session.Event) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return false
	}
	start := len(o.events)
	o.events = append(o.events, events...)
	for i := start; i < len(o.events); i++ {
		o.account(&o.events[i])
	}
	return true
}

func (o *Outbox) account(e *session.Event) {
	if e.Kind != core.EffectDelivered {
		o.answers += eventBytes + len(e.Record)
		return
	}
	if o.records += len(e.Record); o.records > recordsKeptBytes {
		o.records -= len(e.Record)
		e.Record = nil
	}
}

// Notify queues a frame of the endpoint's own behind all that waits. It never blocks.
func (o *Outbox) Notify(frame any) {
	o.mu.Lock()
	if !o.closed {
		o.notices = append(o.notices, Notice{At: len(o.events), Frame: frame})
		o.answers += eventBytes
	}
	o.mu.Unlock()
	o.signal()
}

// Bounds of the slices that an outbox keeps between bursts.
const (
	eventsKept  = 2048 // what the usual prefetch of 1,000 grows to
	noticesKept = 64
)

// Take hands over all that waits, in exchange for slices whose contents are no longer needed. last says that no more
// will come.
func (o *Outbox) Take(events []session.Event, notices []Notice) (_ []session.Event, _ []Notice, last bool) {
	events, notices = emptied(events, eventsKept), emptied(notices, noticesKept)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.events, events = events, o.events
	o.notices, notices = notices, o.notices
	o.records, o.answers = 0, 0
	o.drained.Broadcast()
	return events, notices, o.last || o.closed
}

func emptied[T any](s []T, kept int) []T {
	if cap(s) > kept {
		return nil
	}
	clear(s)
	return s[:0]
}

// finish says that nothing comes after what waits.
func (o *Outbox) finish() {
	o.mu.Lock()
	o.last = true
	o.mu.Unlock()
	o.signal()
}

// await blocks while too many answers wait for the socket.
func (o *Outbox) await() {
	o.mu.Lock()
	for o.answers > answersBytes && !o.closed {
		o.drained.Wait()
	}
	o.mu.Unlock()
}

// close drops what waits and all that is still to come.
func (o *Outbox) close() {
	o.mu.Lock()
	o.closed = true
	o.events, o.notices = nil, nil
	o.drained.Broadcast()
	o.mu.Unlock()
	o.signal()
}
