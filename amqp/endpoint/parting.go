package endpoint

import "time"

const (
	// partingSamples is the number of parts into which Options.CloseTimeout is divided for a drain's close.
	partingSamples = 12
	// backlogBytesMax exceeds the input that the sockets of both ends can hold. A client that sends more
	// after the close has ignored it.
	backlogBytesMax = 16 << 20
)

// expireParting is expire for a drain's close. The client's time stands still while the broker is submitting earlier
// input. Otherwise a slow cluster would discard the publishes that wait in the socket before the client's answer.
func (c *Conn) expireParting() {
	c.expiring.Do(func() { c.awaitAnswer(partingSamples, c.received.Load()+backlogBytesMax) })
}

// awaitAnswer ends the connection after the given number of samples that count against the client.
func (c *Conn) awaitAnswer(left int, receivedMax uint64) {
	time.AfterFunc(c.opts.CloseTimeout/partingSamples, func() {
		defer c.contain()
		if !c.submitting.Load() || c.Ending() || c.received.Load() > receivedMax {
			left--
		}
		if left == 0 {
			c.end()
		} else if !c.isOver() {
			c.awaitAnswer(left, receivedMax)
		}
	})
}
