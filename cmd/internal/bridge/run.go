package bridge

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
)

// Mood tells a bridge whether to move a queue's messages, pause or stop.
type Mood int

// The moods. Draw moves messages, and Wait pauses. Leave stops, and requeues the messages that were
// received but not forwarded.
const (
	Draw Mood = iota
	Wait
	Leave
)

// idleInterval is how often an idle bridge checks whether it should pause or stop, and whether the
// destination makes progress.
const idleInterval = 200 * time.Millisecond

// run is the loop that moves a bridge's messages for as long as one connection to the source lasts.
// It may reconnect to the destination any number of times, and keeps the source's deliveries
// meanwhile (DESIGN.md).
type run struct {
	from     source
	to       *outlet
	ackMode  string
	prefetch int
	left     int                // how many more messages to consume; the constant never means no limit
	prepare  func(*parcel)      // sets the bridge's changes
	skip     func(*parcel) bool // reports whether a message goes no further; may be nil
	moved    func()             // is called for each confirmed message; may be nil
	mood     func() Mood        // nil means Draw
	setAside func(ctx context.Context, m *parcel, reason error) error
	counts   *counts

	held       []*transit // taken from the source and not finished, in order
	next       int        // index in held of the first message that is not sent
	flying     []*transit // sent on the current channel; the first has the number answered+1
	answered   uint64
	settleable *parcel // the newest message that may be acknowledged at the source
	owed       int     // messages up to settleable that are not acknowledged yet
	lost       error   // why the source has ended
	nonce      string  // part of the deduplication ids of messages without an origin
	pace
}

// transit is a message that the bridge has received from the source and not finished forwarding.
type transit struct {
	*parcel
	done      bool  // confirmed, skipped or set aside
	hopeless  error // why the destination can never accept the message
	confirmed bool
	settled   bool // settled at the source; some ack modes do that before the confirm
}

// counts are a bridge's message counters. They last across reconnects.
type counts struct{ forwarded, pending, left atomic.Int64 }

// errDone means that a bridge has moved all that it was to move.
var errDone = errors.New("all messages were moved")

// move moves messages until ctx ends, the source is lost, or all is moved.
func (r *run) move(ctx context.Context) error {
	r.nonce = rand.Text()
	r.window = 1
	tick := time.NewTicker(idleInterval)
	defer tick.Stop()
	defer r.acknowledge()
	for {
		if err := r.advance(ctx); err != nil {
			return err
		}
		in, over := r.intake()
		if over != nil {
			return over
		}
		if (len(in) == 0 && len(r.to.answers()) == 0) || r.owed > r.prefetch/4 {
			r.acknowledge()
		}
		if err := r.wait(ctx, in, tick.C); err != nil {
			return err
		}
	}
}

// intake returns the channel of the source's messages, or nil if the bridge cannot take one now. An
// error means that the bridge has finished or has lost its source.
func (r *run) intake() (<-chan *parcel, error) {
	mood := Draw
	if r.mood != nil {
		mood = r.mood()
	}
	switch {
	case len(r.held) == 0 && r.lost != nil:
		return nil, r.lost
	case len(r.held) == 0 && r.left == 0, mood == Leave && r.to.stalled() && r.ackMode == onConfirm:
		return nil, errDone
	case mood == Leave && len(r.held) == 0 && !r.takeReturned():
		return nil, errDone
	case mood != Draw, r.lost != nil, r.left == 0, r.next < len(r.held), len(r.held) >= r.prefetch:
		return nil, nil
	}
	return r.from.messages(), nil
}

// takeReturned takes the next message if it is a redelivery. A bridge that disconnects repeatedly
// would otherwise requeue that message until it reaches its delivery limit.
func (r *run) takeReturned() bool {
	if !r.from.countsReturns() || len(r.from.messages()) == 0 {
		return false
	}
	m := <-r.from.messages()
	if m.redelivered {
		r.take(m)
		r.to.due.Wake()
	}
	return m.redelivered
}

// wait blocks until something happens, such as a delivery, a confirm or a lost connection, and
// updates the bridge's state.
func (r *run) wait(ctx context.Context, in <-chan *parcel, tick <-chan time.Time) error {
	var sourceEnded <-chan struct{}
	if r.lost == nil {
		sourceEnded = r.from.ended()
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case m := <-in:
		r.take(m)
	case a := <-r.to.answers():
		r.note(a)
	case <-r.to.ended():
		for len(r.to.answers()) > 0 {
			r.note(<-r.to.answers())
		}
		if r.to.isOpen {
			r.interrupt(r.to.why())
		}
	case <-sourceEnded:
		r.lost = fmt.Errorf("source: %w", r.from.why())
	case <-r.to.due:
	case now := <-tick:
		r.watch(now)
	}
	return nil
}

func (r *run) take(m *parcel) {
	t := &transit{parcel: m, done: r.skip != nil && r.skip(m)}
	if len(r.held) == 0 {
		r.progress = time.Now()
	}
	if r.held = append(r.held, t); t.done {
		return
	}
	if r.left > 0 {
		r.left--
		r.counts.left.Store(int64(r.left))
	}
	switch {
	case m.id != "":
	case m.origin != "":
		m.id = m.origin + " " + strconv.FormatUint(m.sum, 36)
	default:
		m.id = r.nonce + strconv.FormatUint(m.tag, 36)
	}
	r.prepare(m)
	if r.ackMode == noAck {
		r.settle(t)
	}
}

// advance does the work that is possible without waiting: it reopens the destination, sends
// messages, and releases the finished ones.
func (r *run) advance(ctx context.Context) error {
	if r.lost != nil {
		r.abandon()
	}
	if !r.to.isOpen && r.to.isDue() && (r.lost == nil || len(r.held) > 0) {
		r.acknowledge()
		if err := r.to.reopen(ctx); err != nil {
			return err
		}
		r.progress = time.Now()
	}
	for {
		r.send()
		r.finish()
		if len(r.held) == 0 || r.held[0].hopeless == nil || !r.to.isDue() {
			r.counts.pending.Store(int64(len(r.held)))
			return nil
		}
		if err := r.setAside(ctx, r.held[0].parcel, r.held[0].hopeless); err != nil {
			r.to.pause(fmt.Errorf("a message cannot be forwarded (%w) and cannot be set aside: %w", r.held[0].hopeless, err))
			return ctx.Err()
		}
		r.held[0].done = true
		r.to.flows()
	}
}

// abandon drops the unsent messages after the source connection is lost, because the source will
// deliver them again. If the destination is stalled, one message is kept, and the bridge consumes
// again only after the destination has taken it. An outage of any length thus raises the others'
// delivery counts by one at most.
func (r *run) abandon() {
	keep := r.next
	if r.to.stalled() {
		keep = max(keep, 1)
	}
	for keep < len(r.held) && r.held[keep].settled {
		keep++
	}
	for _, t := range r.held[min(keep, len(r.held)):] {
		if r.left >= 0 && !t.done {
			r.left++
		}
	}
	r.held = slices.Delete(r.held, min(keep, len(r.held)), len(r.held))
}

func (r *run) send() {
	for ; r.next < len(r.held); r.next++ {
		t := r.held[r.next]
		if t.done || t.hopeless != nil {
			continue
		}
		if !r.to.isOpen || !r.allows(t, r.flying) || !r.to.ready() {
			return
		}
		if t.hopeless = r.to.send(t.parcel, r.to.mustRoute()); t.hopeless != nil {
			continue
		}
		if r.flying = append(r.flying, t); r.ackMode == onPublish && (r.next == 0 || r.held[r.next-1].settled) {
			r.settle(t)
		}
	}
}

// finish settles the oldest messages at the source and frees their memory, up to the first one that
// is still being forwarded.
func (r *run) finish() {
	for len(r.held) > 0 && r.held[0].done {
		t := r.held[0]
		r.held[0], r.held, r.next = nil, r.held[1:], max(r.next-1, 0)
		r.settle(t)
		r.from.release(t.parcel)
		if t.confirmed {
			r.counts.forwarded.Add(1)
		}
		if t.confirmed && r.moved != nil {
			r.moved()
		}
	}
}

// settle marks a message for the next acknowledgement. One cumulative acknowledgement costs the
// source no more than a single one.
func (r *run) settle(t *transit) {
	if !t.settled {
		t.settled = true
		r.settleable = t.parcel
		r.owed++
	}
}

func (r *run) acknowledge() {
	if r.owed > 0 {
		r.from.settle(r.settleable)
		r.settleable = nil
		r.owed = 0
	}
}

// note applies a confirm or a refusal from the destination to the messages in flight that it
// covers.
func (r *run) note(a answer) {
	if !r.to.isOpen || a == (answer{}) {
		return
	}
	if a.last == 0 {
		r.interrupt(a.refusal)
		return
	}
	for n := max(a.first, r.answered+1); n <= min(a.last, r.answered+uint64(len(r.flying))); n++ {
		if t := r.flying[n-r.answered-1]; t != nil {
			r.flying[n-r.answered-1] = nil
			r.conclude(t, a.refusal)
		}
	}
	for len(r.flying) > 0 && r.flying[0] == nil {
		r.flying = r.flying[1:]
		r.answered++
	}
	if len(r.flying) == 0 && r.refusal != nil {
		r.interrupt(r.refusal)
	}
}

// conclude records the outcome of one message. After a refusal nothing more is sent until all
// messages in flight are answered, so that none is sent twice.
func (r *run) conclude(t *transit, refusal error) {
	r.progress = time.Now()
	switch {
	case refusal == nil:
		t.done = true
		t.confirmed = true
		r.confirmed(t)
		r.to.flows()
	case r.to.blames(refusal):
		t.hopeless = refusal
	default:
		r.refusal, r.carefulUntil = refusal, time.Now().Add(carefulFor)
	}
}

// interrupt gives up the destination's channel. The unconfirmed messages are sent again.
func (r *run) interrupt(reason error) {
	unanswered := slices.DeleteFunc(r.flying, func(t *transit) bool { return t == nil })
	switch blamed := r.to.blames(reason); {
	case blamed && len(unanswered) == 1:
		unanswered[0].hopeless = reason
		r.to.isOpen = false
	case blamed && len(unanswered) > 1:
		r.suspects = len(unanswered)
		r.to.isOpen = false
	default:
		r.to.interrupt(reason)
	}
	r.flying = nil
	r.answered = 0
	r.next = 0
	r.window = 1
	r.refusal = nil
}

// watch reports a destination that sends no confirms, and disconnects from it unless it has given a
// reason, such as a resource alarm.
func (r *run) watch(now time.Time) {
	if len(r.held) == 0 || !r.to.isOpen || r.held[0].hopeless != nil {
		return
	}
	switch obstacle, waited := r.to.obstacle(), now.Sub(r.progress); {
	case obstacle != "" && waited > blockedAfter:
		r.to.waits(errors.New(obstacle))
	case waited > silence:
		r.to.abort()
		r.interrupt(fmt.Errorf("the destination has confirmed nothing for %v", silence))
	case waited > silentAfter:
		r.to.waits(errUnanswered)
	}
}
