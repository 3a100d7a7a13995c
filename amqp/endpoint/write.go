package endpoint

import (
	"errors"
	"os"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

const (
	// reportAfter is the longest delay before written deliveries are reported to the state machine.
	reportAfter = time.Second
	// restAfter is how long the writing goroutine stays idle before it exits.
	restAfter = 1500 * time.Millisecond
)

// write is the writing goroutine. It sends the outbox's contents, heartbeats and delivery reports.
// It exits when the connection ends or has been idle for restAfter. Outbox.signal starts it again
// when there is new work or its timer fires.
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

// writeTurns runs the writer's loop. It returns true if the writer exits because it is idle, and
// false if the connection has ended.
func (c *Conn) writeTurns() (rests bool) {
	defer c.contain()
	var events []session.Event
	var notices []Notice
	for last := false; !last; {
		<-c.out.wake
		if c.isOver() {
			break
		}
		report := c.lastReport.Load() // first, so that the report follows all events before the request
		events, notices, last = c.out.Take(events, notices)
		var err error
		if report == nil {
			err = c.turn(events, notices)
		} else {
			err = c.turnWithLastReport(report, events, notices)
		}
		if err == nil && c.readers.Any() && !c.protocol.Sender.Closed() && c.departure.Load() == nil {
			err = c.readOn()
		}
		if err != nil {
			c.noteBroken(err)
			if !last {
				c.awaitRestOfInput(err)
			}
			c.end()
			break
		}
		if !last && c.rest() {
			return true
		}
	}
	return false
}

// awaitRestOfInput discards the output to a client that has gone, until the reader has finished. In a sidecar the reader
// can be waiting for a node, and ending the connection would lose the presettled messages that it has yet to process.
func (c *Conn) awaitRestOfInput(cause error) {
	if _, remote := c.Session().(remoteSession); !remote || errors.Is(cause, os.ErrDeadlineExceeded) {
		return
	}
	for last := false; !last && !c.isOver(); {
		<-c.out.wake
		_, _, last = c.out.Take(nil, nil)
	}
}

func (c *Conn) isOver() bool {
	select {
	case <-c.over:
		return true
	default:
		return false
	}
}

// turn does one round of the writer. A round must not allocate: during a garbage collection, each
// goroutine's first allocation has to mark 64 KiB, and thousands of writers would stall the node.
func (c *Conn) turn(events []session.Event, notices []Notice) error {
	sender, clock := c.protocol.Sender, &c.clock
	if len(events)+len(notices) > 0 {
		if s := c.Session(); s != nil {
			s.Expect(events)
		}
		if err := sender.Send(events, notices); err != nil {
			return err
		}
		clock.worked(time.Now(), c.sent.Load())
	} else {
		clock.now = time.Now()
	}
	if sender.Closed() {
		if !clock.ended && c.status.Parting.Load() {
			c.wroteDrainClose()
		}
		c.expire()
		clock.ended = true
		return nil
	}
	if clock.heartbeatDue(time.Duration(c.beat.Load())) {
		if err := sender.Heartbeat(); err != nil {
			return err
		}
		clock.wrote = clock.now
		clock.bytes = c.sent.Load()
	}
	due := clock.reportDue()
	some := sender.Report(due)
	if c.readers.Any() {
		some = c.readers.Report(due, c.Session()) || some
	}
	clock.reports(some)
	return nil
}

// rest sets the timer for the writer's next deadline, and reports whether the writer is idle and
// must exit.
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

// readOn sends a batch of messages to the next stream consumer.
func (c *Conn) readOn() error {
	events, more, failed, err := c.readers.Next()
	if err != nil {
		c.log.Error("cancelling a stream's consumer", "channel", failed.Channel, "consumer", failed.Name, "error", err)
		events = []session.Event{*failed}
		c.Call(func() {
			s := c.Session()
			s.Do(&entry.Cancel{Ref: entry.Ref{Channel: failed.Channel}, Tag: failed.Name, NoWait: true})
			_ = s.Flush() // an error means that the session has ended
		})
	}
	if more {
		c.out.signal()
	}
	if len(events) == 0 {
		return nil
	}
	err = c.protocol.Sender.Send(events, nil)
	c.clock.worked(c.clock.now, c.sent.Load())
	return err
}

// pace tracks the writer's deadlines for heartbeats, delivery reports and going idle.
type pace struct {
	now    time.Time // time of the current round
	busy   time.Time // last batch of events
	wrote  time.Time // last write of any kind
	bytes  uint64    // the bytes written up to then
	report time.Time // deadline of the next delivery report; zero if there is none
	ended  bool      // a close was written: nothing is due any more

	timer *time.Timer // wakes the writer
	calls time.Time   // when the timer fires, or last fired
}

// worked records a batch, after which the socket has had so many bytes in all. A batch without output must
// not postpone the heartbeat, or a client that only publishes would get none.
func (p *pace) worked(now time.Time, bytes uint64) {
	p.now = now
	p.busy = now
	if bytes != p.bytes {
		p.bytes = bytes
		p.wrote = now
	}
}

func (p *pace) heartbeatDue(interval time.Duration) bool {
	return interval > 0 && p.now.Sub(p.wrote) >= interval/2
}

func (p *pace) reportDue() bool { return !p.report.IsZero() && !p.now.Before(p.report) }

// reports records whether some written deliveries still have to be reported to the state machine.
func (p *pace) reports(some bool) {
	switch {
	case !some:
		p.report = time.Time{}
	case p.report.IsZero() || !p.now.Before(p.report):
		p.report = p.now.Add(reportAfter)
	}
}

// due returns the time of the next heartbeat or delivery report, or zero if there is none.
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

// call arranges to wake the writer no later than at; zero means never. A timer that fires earlier
// is not reset, because most deadlines are postponed again and again.
func (p *pace) call(at time.Time, out *Outbox) {
	set := p.now.Before(p.calls)
	switch {
	case at.IsZero() || (set && !at.Before(p.calls)):
		return
	case p.timer == nil:
		p.timer = time.AfterFunc(at.Sub(p.now), out.signal)
	default:
		p.timer.Reset(at.Sub(p.now))
	}
	p.calls = at
}

// WriteBytes is the number of encoded bytes at which a Sender flushes its buffer within a batch.
const WriteBytes = 256 << 10
