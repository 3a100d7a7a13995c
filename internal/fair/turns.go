package fair

import (
	"container/list"
	"math"
	"sync"
	"time"
)

// While clients wait, at least freedMin turns are to become free in each interval. The rest are
// revoked, if that is allowed and fair.
const (
	interval = 250 * time.Millisecond
	freedMin = 16
)

// Turns is a semaphore that shares its capacity among sources.
type Turns struct {
	capacity  int
	perSource int // the number of turns that one source can hold

	mu            sync.Mutex
	held, waiting lines[Turn]
	next          ranking // the sources that wait, by the number of turns that they hold
	watching      bool    // the timer of watch is set
	freed         int     // turns released since the timer was set
}

// Turn is a request for one unit of a Turns' capacity.
type Turn struct {
	turns   *Turns
	source  Source
	granted chan struct{}
	revoke  func() // may be nil

	// The following fields are guarded by turns.mu.
	since   time.Time    // when the turn was granted
	in      *lines[Turn] // nil once the turn is released
	element *list.Element
}

// NewTurns returns Turns of which capacity can be held at once.
func NewTurns(capacity int) *Turns { return &Turns{capacity: capacity, perSource: capacity} }

// NewSingleTurns is NewTurns for turns that may last minutes. Each source holds at most one.
func NewSingleTurns(capacity int) *Turns { return &Turns{capacity: capacity, perSource: 1} }

// NewTurnsForEach returns Turns of which each source can hold so many, whatever the others hold.
func NewTurnsForEach(perSource int) *Turns {
	return &Turns{capacity: math.MaxInt, perSource: perSource}
}

// Capacity returns the number of turns that can be held at once.
func (t *Turns) Capacity() int { return t.capacity }

// Ask requests a turn without waiting for it. The caller must release the turn, granted or not.
func (t *Turns) Ask(from Source) *Turn { return t.AskRevocable(from, nil) }

// AskRevocable is Ask for a turn whose duration the client controls. If other sources need the turn,
// it is released, and revoke is called to end the client's work. revoke must not block.
func (t *Turns) AskRevocable(from Source, revoke func()) *Turn {
	x := &Turn{turns: t, source: from, granted: make(chan struct{}), revoke: revoke}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hasRoomFor(from) {
		t.grant(x)
		return x
	}
	x.join(&t.waiting)
	if t.waiting.length(from) == 1 {
		t.rank(from)
	}
	if revoke != nil && !t.watching {
		t.watch()
	}
	return x
}

// Granted reports whether the turn has been granted.
func (x *Turn) Granted() bool {
	select {
	case <-x.granted:
		return true
	default:
		return false
	}
}

// Wait waits until the turn is granted or cancel is closed, and reports whether it is granted.
// cancel may be nil.
func (x *Turn) Wait(cancel <-chan struct{}) bool {
	select {
	case <-x.granted:
		return true
	case <-cancel:
		return x.Granted()
	}
}

// Release ends a turn, or the wait for it. It does nothing to a turn that is nil or released.
func (x *Turn) Release() {
	if x == nil {
		return
	}
	x.turns.mu.Lock()
	defer x.turns.mu.Unlock()
	x.turns.release(x)
}

func (x *Turn) join(in *lines[Turn]) {
	x.in = in
	x.element = in.add(x.source, x)
}

func (x *Turn) leave() {
	x.in.remove(x.source, x.element)
	x.in = nil
}

func (t *Turns) hasRoomFor(s Source) bool {
	return t.held.total < t.capacity && t.held.length(s) < t.perSource
}

func (t *Turns) grant(x *Turn) {
	x.since = time.Now()
	x.join(&t.held)
	close(x.granted)
}

func (t *Turns) release(x *Turn) {
	if x.in == nil {
		return
	}
	x.leave()
	t.rank(x.source)
	if t.waiting.total == 0 || !t.hasRoomFor(t.next.lowest()) {
		return
	}
	t.freed++
	successor := t.waiting.oldest(t.next.lowest())
	successor.leave()
	t.grant(successor)
	t.rank(successor.source)
}

// rank puts a source behind the other waiting sources that hold as many turns.
func (t *Turns) rank(s Source) {
	if t.waiting.length(s) == 0 {
		t.next.remove(s)
		return
	}
	t.next.set(s, t.held.length(s))
}

func (t *Turns) watch() {
	t.watching = true
	t.freed = 0
	time.AfterFunc(interval, func() {
		for _, x := range t.releaseStalled() {
			x.revoke()
		}
	})
}

// releaseStalled ends an interval. It passes the oldest turns of the source that holds the most to
// the waiting sources that hold fewer, and returns those turns.
func (t *Turns) releaseStalled() (stalled []*Turn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.freed < freedMin && t.waiting.total > 0 {
		x := t.held.oldest(t.held.longest())
		hasMore := t.held.length(x.source) > t.held.length(t.next.lowest())+1
		if !hasMore || x.revoke == nil || time.Since(x.since) < grace {
			break
		}
		t.release(x)
		stalled = append(stalled, x)
	}
	t.watching = false
	if t.waiting.total > 0 {
		t.watch()
	}
	return stalled
}
