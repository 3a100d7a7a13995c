package endpoint

import (
	"errors"
	"os"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/pacing"
)

// read processes frames until the connection ends.
func (c *Conn) read() error {
	defer c.contain()
	receiver, in := c.protocol.Receiver, &c.in
	receiver.Start()
	in.open(c.nc)
	defer in.change(nil)
	defer c.finishSecret()
	for !receiver.Finished() {
		frame, frameMax := receiver.FrameSize(in.octets())
		c.awaitSecret(frame)
		in.arrange(frame, frameMax)
		timeout := c.status.pacer.BeforeRead()
		if c.subscriber.hasSuccessors() {
			timeout = catchUpQuiet
		}
		c.quiet.noteBlock(c.withholds())
		if called := c.setReadDeadline(timeout); called {
			c.answerCalls()
			c.burst()
			continue
		}
		n, err := in.receive()
		if timeout == 0 {
			c.noteLateRead()
			c.noteInterruption(err)
		}
		c.status.owed = 0
		c.received.Add(uint64(n))
		if n > 0 {
			c.quiet = silenceCheck{}
			if intake := c.protocol.Intake; intake != nil && intake.Closing() {
				intake.Count(n)
			}
			c.submitting.Store(true) // burst clears it
			taken := receiver.Input(in.octets())
			in.taken(taken)
			c.midMessage.Store(len(in.octets()) > 0 || c.status.owed > 0)
			if taken > 0 {
				c.finishSecret()
			}
			c.burst()
		}
		timedOut := timeout > 0 && errors.Is(err, os.ErrDeadlineExceeded)
		switch {
		case receiver.Finished():
			return nil
		case err != nil && !timedOut && !c.interrupted(err):
			if !errors.Is(err, os.ErrDeadlineExceeded) || !c.excusesSilence() {
				return err
			}
		case n == 0 && c.subscriber.hasSuccessors() && !c.interrupted(err):
			c.subscriber.releaseSuccessors()
		}
		c.follow(c.status.pacer.AfterRead(pacing.Read{
			Bytes:    n,
			Missing:  int(min(c.status.owed, 2*readBytesBulk)) - len(in.octets()),
			TimedOut: timedOut,
			Open:     c.attached && !c.Ending(),
			Markable: in.markable(),
		}, time.Now()))
	}
	return nil
}

// follow applies the pacer's decisions after a read: it sets the socket's low-water mark, submits
// the buffered commands and pauses, as far as plan asks for each.
func (c *Conn) follow(plan pacing.Plan) {
	c.in.bulk = plan.Bulk
	if plan.LowWater > 0 {
		c.in.setLowWater(plan.LowWater)
	}
	if plan.EndBurst {
		c.burst()
	}
	if plan.Pause > 0 {
		time.Sleep(plan.Pause)
	}
}

// burst submits the commands from the latest run of socket reads. It blocks, so that the client is
// not read, while too many replies wait for the socket or too many received frames wait to be
// processed.
func (c *Conn) burst() {
	receiver := c.protocol.Receiver
	if !c.closer.Enabled() {
		c.noteNoAck()
	}
	for {
		c.submitting.Store(true)
		err := receiver.Flush()
		c.submitting.Store(false)
		if err != nil {
			c.Close("node cannot accept commands: " + err.Error()) // a session that has ended may have sent its own reason first
		}
		if receiver.Finished() || c.Ending() {
			c.expire()
			return
		}
		c.out.await()
		full := receiver.Full() // it can find that a part of a frame is blocked
		c.reportWaiting()
		if !full {
			return
		}
		select {
		case <-c.called:
			c.answerCalls()
		case <-c.over:
			return
		}
	}
}

// flowChanged makes the reader check which publishers are blocked. It never blocks.
func (c *Conn) flowChanged() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.interrupt()
}

// longAgo is a deadline in the past, which interrupts a read.
var longAgo = time.Unix(1, 0)

// interrupt wakes the reader from its read or wait. The caller holds c.mu.
func (c *Conn) interrupt() {
	c.calls = true
	_ = c.nc.SetReadDeadline(longAgo)
	select {
	case c.called <- struct{}{}:
	default:
	}
}

// interrupted reports whether a socket read failed because another goroutine woke the reader with
// Conn.interrupt.
func (c *Conn) interrupted(err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls && errors.Is(err, os.ErrDeadlineExceeded)
}

// answerCalls does the work for which the reader was interrupted.
func (c *Conn) answerCalls() {
	c.protocol.Receiver.FlowChanged()
	c.makeCalls()
}

// makeCalls runs the functions that Conn.Call has scheduled on the reading goroutine.
func (c *Conn) makeCalls() {
	for _, f := range c.takeCalls() {
		f()
	}
}

func (c *Conn) takeCalls() []func() {
	c.mu.Lock()
	defer c.mu.Unlock()
	calls := c.toCall
	c.toCall = nil
	return calls
}

// setReadDeadline sets the deadline of the next read: the handshake's, else the pacing timeout if
// there is one, else the rest of an interrupted read's, else two heartbeats from now. So time in which
// the broker did not read does not count against the client. If another goroutine has work for the
// reader, it returns true and sets no deadline.
func (c *Conn) setReadDeadline(timeout time.Duration) (called bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls {
		c.calls = false
		return true
	}
	left := c.quiet.left
	c.quiet.left = 0
	var until time.Time
	switch d := time.Duration(c.silence.Load()); {
	case !c.attached && !c.Ending():
		until = c.due
	case timeout > 0:
		until = time.Now().Add(timeout)
	case left > 0:
		until = time.Now().Add(left)
	case c.quiet.recheck > 0:
		until = time.Now().Add(c.quiet.recheck)
	case d > 0:
		until = time.Now().Add(2 * d)
	}
	c.readUntil = until
	_ = c.nc.SetReadDeadline(until)
	return false
}
