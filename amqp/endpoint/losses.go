package endpoint

// lostConn is a connection that waits in Options.Losses.
type lostConn Conn

// Wake implements crowd.Waker.
func (c *lostConn) Wake() {
	select {
	case c.called <- struct{}{}:
	default:
	}
}

// awaitTurnToLeave delays the end of a lost MQTT connection while thousands of others end. A call from
// another goroutine ends the wait, because a client that has returned waits for the final report. Other
// protocols do not wait: their clients would find their exclusive queues and consumers still in use.
//
// Nothing may allocate between the failed read and this wait. During a garbage collection, thousands of
// readers would each mark 64 KiB first, and stall the node.
func (c *Conn) awaitTurnToLeave() {
	if c.opts.Losses == nil || c.subscriber == nil || c.isAwaited() {
		return
	}
	if c.in.raw != nil { // the returning clients need the file descriptors; closing TLS could block
		_ = c.nc.Close()
	}
	c.opts.Losses.Add(c.subscriber.key.vhost, &c.leaving, (*lostConn)(c))
	select {
	case <-c.called:
	case <-c.over:
	}
}

// isAwaited reports whether another goroutine already waits for the reader. Otherwise it discards the
// wake-up of a call that has been answered, which would end the next wait at once.
func (c *Conn) isAwaited() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.toCall) > 0 || c.subscriber.hasSuccessors() {
		return true
	}
	select {
	case <-c.called:
	default:
	}
	return false
}
