package crowd

import (
	"sync"
	"time"
)

const (
	// Portion is the number of waiters for each processor that are woken together.
	Portion = 64
	// A portion follows the previous one when at most calmRunnable goroutines wait for each processor. Only
	// a processor without other work polls the network at once, so a constant supply would delay all readers.
	calmRunnable = 4
	// calmInterval is the pause before each reading of the gauge. A portion waits for at most calmReadings,
	// so that a node that is busy with other work still serves the line.
	calmInterval = time.Millisecond
	calmReadings = 16
)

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
	gauge func() (runnable, processors int)

	mu    sync.Mutex
	lanes map[K][]*Waiter // no lane is empty
	turns []K             // the keys of lanes
	spare int             // what is left of the last portion
	// running is set while a goroutine is in run. If it is not set, lanes is empty.
	running bool
}

// New returns an empty Line. gauge returns the number of goroutines that wait for a processor, and of the
// processors. If gauge is nil, so is the result, which wakes every waiter at once.
func New[K comparable](gauge func() (runnable, processors int)) *Line[K] {
	if gauge == nil {
		return nil
	}
	return &Line[K]{gauge: gauge, lanes: map[K][]*Waiter{}, spare: Portion}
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
		for spare := Portion * l.awaitCalm(); spare > 0; spare-- {
			waker := l.next(spare)
			if waker == nil {
				return
			}
			waker.Wake()
		}
	}
}

// awaitCalm waits until the next portion is due.
func (l *Line[K]) awaitCalm() (processors int) {
	for range calmReadings {
		time.Sleep(calmInterval)
		var runnable int
		if runnable, processors = l.gauge(); runnable <= calmRunnable*processors {
			break
		}
	}
	return processors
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
