package endpoint

import "time"

const (
	// partingSamples is the number of parts into which Options.CloseTimeout is divided for a drain's close.
	partingSamples = 12
	// A client that sends more than backlogBytesMax after the close has ignored it, because the sockets of both
	// ends hold less. backlogTimeMax limits the wait for a client that sends very slowly.
	backlogBytesMax = 16 << 20
	backlogTimeMax  = time.Minute
)

// answerWait is the time that a client has for its answer to a drain's close. That time stands still while earlier input
// is still being submitted, or still arriving. Otherwise a slow cluster or network would cost the client the publishes
// that precede its answer.
type answerWait struct {
	left        int // the samples that may still count against the client
	received    uint64
	receivedMax uint64
	backlogEnd  time.Time
}

// expireParting is expire for a drain's close.
func (c *Conn) expireParting() {
	received := c.received.Load()
	c.expiring.Do(func() {
		c.awaitAnswer(answerWait{partingSamples, received, received + backlogBytesMax, time.Now().Add(backlogTimeMax)})
	})
}

func (c *Conn) awaitAnswer(w answerWait) {
	time.AfterFunc(c.opts.CloseTimeout/partingSamples, func() {
		defer c.contain()
		before := w.received
		w.received = c.received.Load()
		// A client that only continues to publish pauses between two messages. A slow network pauses within one.
		arriving := w.received > before && c.midMessage.Load()
		hasBacklog := (arriving || c.submitting.Load()) && w.received <= w.receivedMax && time.Now().Before(w.backlogEnd)
		if !hasBacklog || c.Ending() {
			w.left--
		}
		if w.left == 0 {
			c.end()
		} else if !c.isOver() {
			c.awaitAnswer(w)
		}
	})
}
