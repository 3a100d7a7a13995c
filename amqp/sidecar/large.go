package sidecar

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
)

// largeDeliveries is the memory that large deliveries share. A delivery waits for it in its node's socket.
type largeDeliveries struct {
	size  int64
	pool  *semaphore.Weighted
	freed atomic.Int64 // when some of pool was last released, in Unix nanoseconds

	mu       sync.Mutex
	borrowed int64 // beyond pool
}

func newLargeDeliveries(size int64) *largeDeliveries {
	return &largeDeliveries{size: size, pool: semaphore.NewWeighted(size)}
}

func (x *largeDeliveries) release(bytes int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	repaid := min(bytes, x.borrowed)
	x.borrowed -= repaid
	if bytes > repaid {
		x.freed.Store(time.Now().UnixNano())
		x.pool.Release(bytes - repaid)
	}
}

// borrow lets a delivery pass the applications that hold the pool and do not read. It lends at most half of what is
// left of a spare quarter, so that further such applications leave room for smaller deliveries.
func (x *largeDeliveries) borrow(bytes int64) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	lends := time.Now().UnixNano()-x.freed.Load() >= int64(state.StalledAfter) && bytes <= (x.size/4-x.borrowed)/2
	if lends {
		x.borrowed += bytes
	}
	return lends
}

// yields reports whether it is the caller's turn to exceed the memory, because nobody has released any for long.
func (x *largeDeliveries) yields() bool {
	freed, now := x.freed.Load(), time.Now().UnixNano()
	return now-freed >= int64(state.StalledAfter) && x.freed.CompareAndSwap(freed, now)
}

// reserve waits for the memory of a large delivery, and returns the amount to release later. It may return 0 if
// reviewWait ends the wait. A message beyond the pool's size passes alone. c.mu is held, and released during the wait.
func (l *link) reserve(c *conn, size uint64) int64 {
	all := c.s.large
	amount := int64(min(size, uint64(all.size)))
	if all.pool.TryAcquire(amount) {
		return amount
	}
	ctx, stop := context.WithCancel(c.ctx)
	defer stop()
	l.waitsSince = time.Now()
	l.wanted, l.borrowed = amount, 0
	l.stopWaiting = stop
	l.reviewWait(c)
	c.mu.Unlock()
	err := all.pool.Acquire(ctx, amount)
	c.mu.Lock()
	l.stopWaiting = nil
	if err != nil {
		return l.borrowed
	}
	return l.borrowed + amount
}

// reviewWait ends a wait of reserve that could last for ever. c.mu is held.
func (l *link) reviewWait(c *conn) {
	if l.stopWaiting == nil || l.borrowed > 0 {
		return
	}
	x, waited := c.session.Status(), time.Since(l.waitsSince)
	if !x.Writing && c.s.large.borrow(l.wanted) {
		l.borrowed = l.wanted
		l.stopWaiting()
		return
	}
	// The marks that make room for more input are behind the large delivery. The applications that hold the memory may
	// read only once that input is written.
	needsMarks := x.Input.Stopped() && x.Writing
	if awaits := x.Input.Stopped() || (x.Unreplicated && !x.Writing); awaits && !needsMarks { // a publisher's confirms wait there too
		needsMarks = waited >= state.StalledAfter && c.s.large.yields()
	}
	// So is an answer for a front end, and the outcome after which its application opens its window.
	needsAnswers := c.tunnel != nil && (c.tunnel.awaits() || c.tunnel.front.Waits())
	if needsMarks || needsAnswers || x.Application != state.Listening || l.broken != nil {
		l.stopWaiting()
	} else if !x.Writing && waited >= outageWarning {
		c.s.report.warn("a large delivery waits for memory: raise the memory limit, or lower the prefetch counts",
			"other applications have not read their large deliveries")
	}
}
