package endpoint

import (
	"github.com/understudy-mq/understudy/internal/crowd"
	"github.com/understudy-mq/understudy/session"
)

// lostConn is a connection that waits in Options.Losses.
type lostConn Conn

// Wake implements crowd.Waker.
func (c *lostConn) Wake() {
	select {
	case c.called <- struct{}{}:
	default:
	}
}

// awaitTurnToLeave delays the end of a lost connection while thousands of others end. A call from another
// goroutine ends the wait, because an MQTT client that has returned waits for the final report. A sidecar's
// connection does not wait, because its resume follows at once.
//
// Nothing may allocate between the failed read and this wait. During a garbage collection, thousands of
// readers would each mark 64 KiB first, and stall the node.
func (c *Conn) awaitTurnToLeave() {
	if c.opts.Losses == nil || c.isAwaited() {
		return
	}
	// Returning clients need the file descriptors. Closing TLS could block, and other protocols still ask the socket
	// which deliveries have arrived.
	if c.in.raw != nil && c.subscriber != nil {
		_ = c.nc.Close()
	}
	c.waitsToLeave.Store(true) // or another node would tell the returning client that its exclusive queue is in use
	defer c.waitsToLeave.Store(false)
	c.opts.Losses.Add(c.Vhost(), &c.leaving, (*lostConn)(c))
	select {
	case <-c.called:
	case <-c.over:
	}
}

// awaitLosses lets a new connection wait behind its vhost's lost ones. A returning client would otherwise find
// its exclusive queues and consumers still in use. An MQTT client and a sidecar take their sessions over instead.
func (c *Conn) awaitLosses(a *session.Attach) {
	if c.opts.Losses == nil || a.Subscriber != nil || (a.Exact != nil && a.Exact.Resumes) {
		return
	}
	woken := make(signal)
	c.opts.Losses.Add(a.Vhost, &crowd.Waiter{}, woken)
	select {
	case <-woken:
	case <-c.over:
	}
}

// signal is a channel that is closed by its only wake-up.
type signal chan struct{}

// Wake implements crowd.Waker.
func (s signal) Wake() { close(s) }

// isAwaited reports whether a sidecar or another goroutine already waits for the reader. Otherwise it discards
// the wake-up of a call that has been answered, which would end the next wait at once.
func (c *Conn) isAwaited() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.info.Exact || len(c.toCall) > 0 || c.subscriber.hasSuccessors() {
		return true
	}
	select {
	case <-c.called:
	default:
	}
	return false
}
