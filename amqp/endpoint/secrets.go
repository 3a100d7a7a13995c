package endpoint

import (
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
)

// A login or a refresh may carry a token of 64 KiB, which takes about 200 kB until it is checked.
// If thousands of connections read theirs at once, allocating and collecting that memory would
// stall every other client for seconds. So only a few do, and the other tokens wait in their
// sockets.
const (
	secretsAtOnce = 8
	// secretHold is the time after which a connection no longer counts towards the limit on large
	// tokens being read at once. So neither a client that stops sending nor a slow login backend keeps
	// the others waiting.
	secretHold = 200 * time.Millisecond
)

// awaitSecret waits until the connection may read the rest of a frame of so many bytes, if that is
// a large login or refresh. It belongs to the reading goroutine, as does finishSecret.
func (c *Conn) awaitSecret(frame int) {
	if frame <= readBytesMin || c.releaseSecret != nil {
		return
	}
	if !c.protocol.Receiver.MayHoldSecret(c.in.octets()) {
		return
	}
	began := time.Now()
	turn := c.opts.secrets.Ask(fair.SourceOf(c.nc.RemoteAddr()))
	if !turn.Wait(c.over) {
		turn.Release()
		return
	}
	c.due = c.due.Add(time.Since(began)) // the wait is not the client's fault
	timer := time.AfterFunc(secretHold, turn.Release)
	c.releaseSecret = func() {
		timer.Stop()
		turn.Release()
	}
}

// finishSecret frees this connection's slot for reading a large login token, so that a waiting
// connection can read its own.
func (c *Conn) finishSecret() {
	if c.releaseSecret == nil {
		return
	}
	c.releaseSecret()
	c.releaseSecret = nil
	c.in.small = smallReadsMax // the buffer shrinks, so that the next token must wait again
}
