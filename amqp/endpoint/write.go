package endpoint

import (
	"io"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

const (
	// reportAfter is how long the machine may wait to hear that deliveries were written.
	reportAfter = time.Second
	// restAfter is how long a writer waits for something to send before it goes.
	restAfter = 1500 * time.Millisecond
)

// write sends what the outbox holds, heartbeats, and reports. It ends when the connection is over,
// or when there is nothing to do for a while: whoever has something for it then begins it anew
// (Outbox.signal), the clock included. An idle connection has no writer.
func (c *Conn) write() {
	if c.writeTurns() {
		return
	}
	defer close(c.written)
	defer c.contain()
	if c.clock.timer != nil {
		c.clock.timer.Stop()
	}
	c.status.Closing.Store(true)
	c.readers.close()
}

// writeTurns reports whether the writer rests. Otherwise nothing is to be written any more.
func (c *Conn) writeTurns() (rests bool) {
	defer c.contain()
	var events []session.Event
	var notices []Notice
	for last := false; !last; {
		<-c.out.wake
		if c.isOver() {
			break
		}
		events, notices, last = c.out.Take(events, notices)
		err := c.turn(events, notices)
		if err == nil && c.readers.Any() && !c.protocol.Sender.Closed() {
			err = c.readOn()
		}
		if err != nil {
			c.noteBroken(err)
			c.end()
			break
		}
		if !last && c.rest() {
			return true
		}
	}
	return false
}

func (c *Conn) isOver() bool {
	select {
	case <-c.over:
		return true
	default:
		return false
	}
}

// expecter is an optional interface of a Session: see session.Session.Expect.
type expecter interface{ Expect([]session.Event) }

// turn does one round of the writer. A round must not allocate: during a garbage collection, each
// goroutine's first allocation has to mark 64 KiB, and thousands of writers would stall the node.
func (c *Conn) turn(events []session.Event, notices []Notice) error {
	sender, clock := c.protocol.Sender, &c.clock
	if len(events)+len(notices) > 0 {
		if s, ok := c.Session().(expecter); ok {
			s.Expect(events)
		}
		if err := sender.Send(events, notices); err != nil {
			return err
		}
		clock.sent(time.Now())
	} else {
		clock.now = time.Now()
	}
	if sender.Closed() {
		c.expire()
		clock.ended = true
		return nil
	}
	if clock.heartbeatDue(time.Duration(c.beat.Load())) {
		if err := sender.Heartbeat(); err != nil {
			return err
		}
		clock.wrote = clock.now
	}
	due := clock.reportDue()
	some := sender.Report(due)
	if c.readers.Any() {
		some = c.readers.Report(due, c.Session()) || some
	}
	clock.reports(some)
	return nil
}

// rest has the writer called when something is due unasked, and answers whether it may go until
// then.
func (c *Conn) rest() bool {
	clock := &c.clock
	idle := clock.ended || clock.now.Sub(clock.busy) >= restAfter
	due := clock.due(time.Duration(c.beat.Load()))
	if rests := clock.busy.Add(restAfter); !idle && (due.IsZero() || rests.Before(due)) {
		due = rests
	}
	clock.call(due, c.out)
	if !idle {
		return false
	}
	c.protocol.Sender.Rest()
	return c.out.rest()
}

// readOn sends what the next of the readers of streams is to get.
func (c *Conn) readOn() error {
	events, more, failed, err := c.readers.Next()
	if err != nil {
		c.log.Error("cannot read a stream; cancelling its consumer", "channel", failed.Channel, "consumer", failed.Name, "error", err)
		events = []session.Event{*failed}
		c.Call(func() {
			s := c.Session()
			s.Do(&entry.Cancel{Ref: entry.Ref{Channel: failed.Channel}, Tag: failed.Name, NoWait: true})
			_ = s.Flush() // else the session is gone
		})
	}
	if more {
		c.out.signal()
	}
	if len(events) == 0 {
		return nil
	}
	c.clock.sent(c.clock.now)
	return c.protocol.Sender.Send(events, nil)
}

// pace is when the writer has to do something unasked.
type pace struct {
	now    time.Time // of the turn at hand
	busy   time.Time // when something was sent that is no heartbeat
	wrote  time.Time // when anything was
	report time.Time // zero: nothing to report
	ended  bool      // a close was written: nothing is due any more

	timer *time.Timer // calls the writer
	calls time.Time   // when it does, or did last
}

func (p *pace) sent(now time.Time) {
	p.now = now
	p.busy = now
	p.wrote = now
}

func (p *pace) heartbeatDue(interval time.Duration) bool {
	return interval > 0 && p.now.Sub(p.wrote) >= interval/2
}

func (p *pace) reportDue() bool { return !p.report.IsZero() && !p.now.Before(p.report) }

// reports notes whether deliveries are unreported after a round.
func (p *pace) reports(some bool) {
	switch {
	case !some:
		p.report = time.Time{}
	case p.report.IsZero() || !p.now.Before(p.report):
		p.report = p.now.Add(reportAfter)
	}
}

// due is when a heartbeat or a report is, zero for never.
func (p *pace) due(interval time.Duration) time.Time {
	if p.ended {
		return time.Time{}
	}
	next := p.report
	if beat := p.wrote.Add(interval / 2); interval > 0 && (next.IsZero() || beat.Before(next)) {
		next = beat
	}
	return next
}

// call has the writer called at a time, or earlier: a timer that is set is left alone, since most
// of what it is set for is put off again and again. Zero is for never.
func (p *pace) call(at time.Time, out *Outbox) {
	set := p.now.Before(p.calls)
	switch {
	case at.IsZero() || set && !at.Before(p.calls):
		return
	case p.timer == nil:
		p.timer = time.AfterFunc(at.Sub(p.now), out.signal)
	default:
		p.timer.Reset(at.Sub(p.now))
	}
	p.calls = at
}

// WriteBytes is how much a Sender encodes before it writes it out, within one wake.
const WriteBytes = 256 << 10

// WriteOut writes what a Sender has encoded, unless writing has failed before, and answers the
// buffer for what comes next.
func WriteOut(w io.Writer, buf []byte, failed error) ([]byte, error) {
	if len(buf) > 0 && failed == nil {
		_, failed = w.Write(buf)
	}
	if cap(buf) > 4*WriteBytes {
		return nil, failed
	}
	return buf[:0], failed
}
