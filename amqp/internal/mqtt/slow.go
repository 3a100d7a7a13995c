package mqtt

import (
	"sync"
	"time"
)

const (
	// A client is slow once its socket has kept the sender waiting this much longer than the broker
	// has. It recovers when that difference is back at zero.
	slowAfter = time.Second
	// blockedMax caps the difference, and so the time that a recovery takes.
	blockedMax = 2 * slowAfter
	// slowCheckInterval is the time between two checks of an active connection.
	slowCheckInterval = 250 * time.Millisecond
)

// socketWatch tells a slow client from a broker that lags, so that only the slow client loses
// messages of QoS 0. A timer makes the checks, because a write may never return. It is safe from any
// goroutine.
type socketWatch struct {
	mu      sync.Mutex
	report  func(slow bool) (reported bool) // nil before start
	writing bool
	since   time.Time     // the time up to which blocked is counted
	blocked time.Duration // time in writes minus time between them, from 0 to blockedMax
	slow    bool          // as last reported
	timer   *time.Timer
	armed   bool // a check is scheduled or running
}

// start begins to watch the writes. report may block.
func (w *socketWatch) start(report func(slow bool) (reported bool)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.report = report
}

// setWriting records the start or the end of a write.
func (w *socketWatch) setWriting(writing bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count()
	w.writing = writing
	if !w.armed && w.report != nil {
		w.arm()
	}
}

// count brings blocked up to date.
func (w *socketWatch) count() {
	now := time.Now()
	if passed := now.Sub(w.since); w.writing {
		w.blocked = min(w.blocked+passed, blockedMax)
	} else {
		w.blocked = max(w.blocked-passed, 0)
	}
	w.since = now
}

func (w *socketWatch) arm() {
	w.armed = true
	if w.timer == nil {
		w.timer = time.AfterFunc(slowCheckInterval, w.check)
	} else {
		w.timer.Reset(slowCheckInterval)
	}
}

// check reports a change between slow and not slow, and schedules the next check if another change
// can come before the next call of setWriting.
func (w *socketWatch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count()
	slow := w.blocked >= slowAfter || (w.slow && w.blocked > 0)
	if slow != w.slow {
		w.mu.Unlock()
		reported := w.report(slow)
		w.mu.Lock()
		if reported {
			w.slow = slow
		}
	}
	w.armed = false
	mayBecomeSlow := w.writing && !w.slow
	mayRecover := !w.writing && w.blocked > 0
	if mayBecomeSlow || mayRecover {
		w.arm()
	}
}
