package crowd

import "sync"

// Portion is the number of waiters for each processor that are woken in one lap.
const Portion = 16

// Lap returns once the process has got round to the input and the goroutines that were ready at the call. That takes
// microseconds on an idle node, and otherwise as long as a client waits. It returns the number of processors, and is safe
// from any goroutine.
type Lap func() (processors int)

// Waker is what waits in a Line.
type Waker interface {
	// Wake lets a goroutine run. It must not block.
	Wake()
}

// Waiter is a Waker's place in one Line.
type Waiter struct {
	waker Waker // nil unless it waits; guarded by Line.mu
}

// Line has the waiters that are yet to be woken, in lanes with keys of type K.
type Line[K comparable] struct {
	lap Lap

	mu    sync.Mutex
	lanes map[K][]*Waiter // no lane is empty
	turns []K             // the keys of lanes
	spare int             // what is left of the last portion
	// running is set while a goroutine is in run. If it is not set, lanes is empty.
	running bool
}

// New returns an empty Line. If lap is nil, so is the result, which wakes every waiter at once.
func New[K comparable](lap Lap) *Line[K] {
	if lap == nil {
		return nil
	}
	return &Line[K]{lap: lap, lanes: map[K][]*Waiter{}, spare: Portion}
}

// Add calls waker.Wake now or later. If place still waits from an earlier call, that wake-up serves both.
func (l *Line[K]) Add(lane K, place *Waiter, waker Waker) {
	if l == nil || !l.enqueue(lane, place, waker) {
		waker.Wake()
	}
}

// enqueue reports whether the waiter must wait for a later portion.
func (l *Line[K]) enqueue(lane K, place *Waiter, waker Waker) (waits bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case place.waker != nil:
		return true
	case !l.running && l.spare > 0:
		l.spare--
		return false
	case !l.running:
		l.running = true
		go l.run()
	}
	place.waker = waker
	if len(l.lanes[lane]) == 0 {
		l.turns = append(l.turns, lane)
	}
	l.lanes[lane] = append(l.lanes[lane], place)
	return true
}

// run wakes portions until nobody waits.
func (l *Line[K]) run() {
	for {
		for spare := Portion * l.lap(); spare > 0; spare-- {
			waker := l.next(spare)
			if waker == nil {
				return
			}
			waker.Wake()
		}
	}
}

// next removes the waiter whose turn it is. If there is none, it returns nil and keeps the rest of the
// portion for later waiters; run must then end.
func (l *Line[K]) next(spare int) Waker {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.turns) == 0 {
		l.running = false
		l.spare = spare
		return nil
	}
	key := l.turns[0]
	l.turns = l.turns[1:]
	lane := l.lanes[key]
	if len(lane) == 1 {
		delete(l.lanes, key)
	} else {
		l.lanes[key] = lane[1:]
		l.turns = append(l.turns, key)
	}
	waker := lane[0].waker
	lane[0].waker = nil // before Wake, or an Add in between would be left without a wake-up
	lane[0] = nil
	return waker
}
