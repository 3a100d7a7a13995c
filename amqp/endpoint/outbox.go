package endpoint

import (
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

// Limits on the data that waits for a slow socket.
const (
	// recordsKeptBytes limits the delivered records in an outbox. Further ones are dropped and
	// reread when they are sent; the state machine keeps them until they are settled or written.
	recordsKeptBytes = 4 << 20
	// answersBytes limits waiting replies and returns; beyond it the client is not read. Deliveries
	// do not count, because not reading a slow consumer's acks would deadlock.
	answersBytes = 8 << 20
	// eventBytes estimates the size of an event without its record.
	eventBytes = 256
)

// Notice is a frame that the endpoint itself originates. It is sent before the event with index At.
type Notice struct {
	At    int
	Frame any // specific to the protocol, whose Sender encodes it
}

// Outbox queues the output of one connection: the state machine's events, and the connection's own
// frames (notices). It is safe from any goroutine.
type Outbox struct {
	wake    chan struct{} // capacity 1: the writer has work
	resting atomic.Bool   // no writer runs; signal starts one
	writer  func()

	mu      sync.Mutex
	drained sync.Cond // signalled when answers falls or the outbox closes
	closed  bool
	last    bool // nothing more will be queued

	events  []session.Event
	notices []Notice
	records int // bytes of delivered records kept
	answers int // bytes of all other events and notices

	delivered    uint64 // messages from queues, since the start
	keepsRecords bool   // the session cannot read them again, and limits them itself
}

// NewOutbox returns an empty Outbox.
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

// rest reports whether the idle writing goroutine must exit. If it must, it may not touch the
// connection again, because its successor may already be running.
func (o *Outbox) rest() bool {
	o.mu.Lock()
	if len(o.events)+len(o.notices) == 0 {
		o.events = nil
		o.notices = nil
	}
	o.mu.Unlock()
	o.resting.Store(true)
	select {
	case <-o.wake:
		o.hint() // restores the wake-up, for this writer or one that has started meanwhile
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

// Push queues a copy of the events. It never blocks.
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
		if e.Kind == core.EffectGot {
			o.delivered++
		}
		return
	}
	o.delivered++
	o.records += len(e.Record)
	if o.records > recordsKeptBytes && !o.keepsRecords {
		o.records -= len(e.Record)
		e.Record = nil
	}
}

// Notify queues a frame of the endpoint's own after all queued events. It never blocks.
func (o *Outbox) Notify(frame any) {
	o.mu.Lock()
	if !o.closed {
		o.notices = append(o.notices, Notice{At: len(o.events), Frame: frame})
		o.answers += eventBytes
	}
	o.mu.Unlock()
	o.signal()
}

// Capacities of the slices that an outbox keeps between bursts.
const (
	eventsKept  = 2048 // enough for the usual prefetch of 1,000
	noticesKept = 64
)

// Take returns everything that is queued, and reuses the slices that it is given. last reports that
// nothing more will come.
func (o *Outbox) Take(events []session.Event, notices []Notice) (_ []session.Event, _ []Notice, last bool) {
	events, notices = emptied(events, eventsKept), emptied(notices, noticesKept)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.events, events = events, o.events
	o.notices, notices = notices, o.notices
	o.records = 0
	o.answers = 0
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

// finish records that nothing more will be queued.
func (o *Outbox) finish() {
	o.mu.Lock()
	o.last = true
	o.mu.Unlock()
	o.signal()
}

// await blocks while too many replies wait for the socket.
func (o *Outbox) await() {
	o.mu.Lock()
	for o.answers > answersBytes && !o.closed {
		o.drained.Wait()
	}
	o.mu.Unlock()
}

// close drops everything that is queued, now or later.
func (o *Outbox) close() {
	o.mu.Lock()
	o.closed = true
	o.events = nil
	o.notices = nil
	o.drained.Broadcast()
	o.mu.Unlock()
	o.signal()
}
