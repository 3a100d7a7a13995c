package endpoint

import (
	"errors"
	"os"
	"time"
)

// read takes frames until the connection is over.
func (c *Conn) read() error {
	defer c.contain()
	receiver, in, mark, linger := c.protocol.Receiver, &c.in, &c.mark, &c.status.linger
	receiver.Start()
	in.open(c.nc)
	*mark = lowWaterOf(c.nc)
	defer in.change(nil)
	for {
		in.arrange(receiver.FrameSize(in.octets()))
		soon := mark.raised() || linger.waits()
		if c.expectOctets(soon) {
			c.answerCalls()
			c.burst()
			if receiver.Finished() {
				return nil
			}
			continue
		}
		n, err := in.receive()
		c.status.owed = 0
		c.received.Add(uint64(n))
		if n > 0 {
			in.taken(receiver.Input(in.octets()))
			c.burst()
			linger.silent = false
		}
		switch {
		case receiver.Finished():
			return nil
		case errors.Is(err, os.ErrDeadlineExceeded) && soon:
			mark.lower()
			if linger.silent = true; linger.waits() {
				c.burst()
			}
		case err != nil && !c.interrupted(err):
			return err
		case c.attached && !c.Ending():
			now := time.Now()
			mark.lingers(linger.lasts)
			mark.came(n, now)
			in.bulk = mark.owed(int(min(c.status.owed, 2*readBytesBulk)) - len(in.octets()))
			if d := c.throttle.pause(n, now); c.throttle.takes(d, linger.published) {
				time.Sleep(d)
			}
		}
	}
}

// burst ends a read burst: what it asked for is handed on. While too much is kept back it waits: the client is not
// read.
func (c *Conn) burst() {
	receiver := c.protocol.Receiver
	for {
		if err := receiver.Flush(); err != nil {
			c.Close("node takes nothing now: " + err.Error()) // where the session is gone, it may have told why before
		}
		if receiver.Finished() || c.Ending() {
			c.expire()
			return
		}
		c.out.await()
		if !receiver.Full() {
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

// flowChanged has the reader look who has to wait, and who need not any more. It never blocks.
func (c *Conn) flowChanged() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.interrupt()
}

// longAgo interrupts a read.
var longAgo = time.Unix(1, 0)

// interrupt calls the reader. The caller holds c.mu.
func (c *Conn) interrupt() {
	c.calls = true
	_ = c.nc.SetReadDeadline(longAgo)
	select {
	case c.called <- struct{}{}:
	default:
	}
}

// interrupted says whether a read failed because the reader is called.
func (c *Conn) interrupted(err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls && errors.Is(err, os.ErrDeadlineExceeded)
}

// answerCalls does what the reader was called for.
func (c *Conn) answerCalls() {
	c.protocol.Receiver.FlowChanged()
	c.makeCalls()
}

// makeCalls calls what Call was given.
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

// expectOctets sets until when the client must be heard of: any octet counts. The time that the broker itself kept
// the connection waiting does not. Where some may lie in the socket unnoticed, or publishes linger, it is waited for a moment only. It
// answers whether the reader is called: that comes first.
func (c *Conn) expectOctets(soon bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls {
		c.calls = false
		return true
	}
	var until time.Time
	switch d := time.Duration(c.silence.Load()); {
	case !c.attached && !c.Ending():
		until = c.due
	case soon:
		until = time.Now().Add(c.mark.wait())
	case d > 0:
		until = time.Now().Add(2 * d)
	}
	_ = c.nc.SetReadDeadline(until)
	return false
}
