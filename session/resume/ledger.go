package resume

import "time"

// outcome is how the application settled a delivery.
type outcome uint8

const (
	held outcome = iota
	acked
	rejected
	requeued
)

// record is one delivery that the application has, or has settled not long ago.
type record struct {
	handle   uint64 // the delivery tag that the application sees
	number   uint64 // the broker's message number
	mark     string // the value of headerMark, or ""
	tag      uint64 // the delivery tag on the wire
	tagValid bool   // tag is still valid at the broker
	outcome  outcome
	sent     settling  // the channel that the settlement was last sent on
	arrived  bool      // the broker has received the settlement
	at       time.Time // when the application settled the delivery
}

func (r *record) settled() bool { return r.outcome != held }

// ledger tracks a consumer's deliveries by message number, which stays the same when a message is
// redelivered under another tag. A message that was lost in a promotion and published again has a
// new number, and is recognised by its mark (headerMark).
type ledger struct {
	window   time.Duration
	next     uint64
	byNumber map[uint64]*record
	byMark   map[string]*record
	held     []*record // unsettled deliveries, ordered by handle
	done     []*record // settled, in order
	attached time.Time // time of the last connection
	promoted time.Time // time of the last promotion
}

// doneMax bounds the settlements that are remembered.
const doneMax = 100_000

// redeliveryWait is the shortest time for which a settlement is remembered if the broker may not
// have received it.
const redeliveryWait = 10 * time.Second

func newLedger(window time.Duration) ledger {
	return ledger{window: window, byNumber: map[uint64]*record{}, byMark: map[string]*record{}}
}

// attach records that the session has a new connection. Unless the session was merely resumed, the
// earlier delivery tags become invalid.
func (l *ledger) attach(how EventKind, now time.Time) {
	l.attached = now
	if how == Promoted {
		l.promoted = now
	}
	if how == Resumed {
		return
	}
	for _, r := range l.byNumber {
		r.tagValid = false
	}
}

// delivered records a delivery. fresh reports whether it must be handed to the application.
func (l *ledger) delivered(number, tag uint64, mark string) (_ *record, fresh bool) {
	if r := l.known(number, mark); r != nil && l.again(r, tag) {
		r.tag = tag
		r.tagValid = true
		return r, false
	}
	l.next++
	r := &record{handle: l.next, number: number, mark: mark, tag: tag, tagValid: true}
	l.byNumber[number] = r
	if mark != "" {
		l.byMark[mark] = r
	}
	l.held = append(l.held, r)
	return r, true
}

// known returns the record of an earlier delivery of a message, or nil. The publisher's id
// (headerMark) matches only a message that was delivered before a promotion and not since. At any
// other time, a known id means that an application has republished the message with its headers.
func (l *ledger) known(number uint64, mark string) *record {
	if r := l.byNumber[number]; r != nil {
		return r
	}
	r := l.byMark[mark]
	if r == nil || r.tagValid || l.promoted.IsZero() {
		return nil
	}
	l.forget(r)
	r.number = number
	l.byNumber[number] = r
	l.byMark[mark] = r
	return r
}

func (l *ledger) forget(r *record) {
	if l.byNumber[r.number] == r {
		delete(l.byNumber, r.number)
	}
	if l.byMark[r.mark] == r {
		delete(l.byMark, r.mark)
	}
}

// again reports whether a delivery repeats r, because r's settlement was lost or the broker
// requeued the message while the application was processing it. A message that the application
// requeued, or that returned through a dead-letter exchange, is a new delivery.
func (l *ledger) again(r *record, tag uint64) bool {
	switch r.outcome {
	case held, acked:
		return true
	default:
		return r.tag == tag || (!r.tagValid && r.at.Before(l.promoted))
	}
}

// settle records the outcome of an unsettled delivery, or with multiple of all up to it, and
// returns their records.
func (l *ledger) settle(handle uint64, multiple bool, o outcome, now time.Time) []*record {
	var settled []*record
	kept := l.held[:0]
	for _, r := range l.held {
		if r.handle != handle && !(multiple && r.handle < handle) {
			kept = append(kept, r)
			continue
		}
		r.outcome = o
		r.at = now
		settled = append(settled, r)
		l.done = append(l.done, r)
	}
	clear(l.held[len(kept):])
	l.held = kept
	return settled
}

// mark returns the number of remembered settlements.
func (l *ledger) mark() int { return len(l.done) }

// arrived marks settlements as received by the broker: among the n oldest remembered ones, those
// that were sent on channel ch.
func (l *ledger) arrived(n int, ch settling) {
	for _, r := range l.done[:n] {
		r.arrived = r.arrived || r.sent == ch
	}
}

// prune forgets a settlement once both it and the current connection are older than the replay
// window. Above doneMax it also forgets recent settlements that the broker is known to have
// received.
func (l *ledger) prune(now time.Time) {
	for len(l.done) > 0 {
		r := l.done[0]
		window := l.window
		if !r.arrived {
			window = max(window, redeliveryWait)
		}
		recent := now.Sub(r.at) <= window || now.Sub(l.attached) <= window
		if recent && (!r.arrived || len(l.done) <= doneMax) {
			return
		}
		l.forget(r)
		l.done[0] = nil
		l.done = l.done[1:]
	}
}
