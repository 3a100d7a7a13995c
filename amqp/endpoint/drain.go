package endpoint

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

// This file has one connection's part of a drain. cmd/internal/cluster/drain has the design notes.

const (
	// jobsInterval is the time between two counts of a connection's unsettled deliveries.
	jobsInterval = 50 * time.Millisecond
	// lastJobsWait is the time that a client has for its last deliveries, even if the drain's time is
	// over, or if it acknowledges none.
	lastJobsWait = 250 * time.Millisecond
)

// Disconnection describes the close that ends a drain.
type Disconnection struct {
	Why       session.Error // its code is ignored
	JobsUntil time.Time     // the end of the wait for settlements
	// ConfirmWait limits the wait for the confirms and replies that must precede the close.
	ConfirmWait time.Duration
	// Detach, unless it is nil, keeps the connection's sessions attached until it is closed.
	Detach <-chan struct{}
}

// departure is a Disconnection in progress.
type departure struct {
	Disconnection
	sessions []*session.Session // those that defer their detach; belongs to the reading goroutine
	stored   chan struct{}      // closed when the socket is closed, and the wait for the log is over
	cancel   context.CancelFunc // ends the wait for settlements
	deadline time.Time          // of the drain, or zero
}

// AwaitJobs pauses deliveries as pause says. It returns when the client has settled its deliveries from
// queues that outlast it, or when the connection or ctx has ended. A pause cannot be undone, so
// Disconnect must follow it.
func (c *Conn) AwaitJobs(ctx context.Context, pause entry.DrainPause) {
	if c.Info().Exact { // its jobs continue on the next connection
		return
	}
	for c.countJobs(ctx, pause).Unsettled > 0 && task.Sleep(ctx, jobsInterval) {
	}
}

// Disconnect pauses all deliveries, sends the remaining confirms, and closes the connection with
// CONNECTION_FORCED. It returns when the client's input up to its answer is stored, or after the
// timeouts of these steps, or when ctx ends.
func (c *Conn) Disconnect(ctx context.Context, how Disconnection) {
	how.Why.Code = core.CodeConnectionForced
	if c.Session() == nil || c.protocol.Intake == nil || c.Info().Exact {
		c.CloseWith(how.Why)
		return
	}
	jobs, endJobs := context.WithCancel(ctx)
	defer endJobs()
	own := &departure{Disconnection: how, stored: make(chan struct{}), cancel: endJobs}
	own.deadline, _ = ctx.Deadline()
	c.mu.Lock()
	first := !c.left && c.departure.CompareAndSwap(nil, own)
	c.mu.Unlock()
	d := c.departure.Load()
	if d == nil {
		return
	}
	// The earliest deadline of all callers counts. Otherwise the close could come after the quorum has ended.
	deadline := time.AfterFunc(max(time.Until(how.JobsUntil), lastJobsWait), d.cancel)
	defer deadline.Stop()
	if first {
		c.awaitLastJobs(jobs)
		c.awaitConfirms(ctx, d)
		c.BeginParting(&d.Why)
	}
	select {
	case <-d.stored:
	case <-ctx.Done():
	}
}

// MayPublishUnconfirmed reports whether the client has ever published without awaiting the result, even if
// that publish is still blocked. Such a client can lose messages unless Disconnect closes it.
func (c *Conn) MayPublishUnconfirmed() bool { return c.status.unconfirmed.Load() }

// BeginParting sends a close frame at once. The publishes and settlements before the client's answer are still taken.
func (c *Conn) BeginParting(why *session.Error) {
	c.closedFor.CompareAndSwap(nil, why)
	c.status.Parting.Store(!c.Ending())
	if c.departure.Load() != nil {
		c.expireParting()
	}
	c.out.Notify(c.protocol.Close(why))
	c.expire()
}

func (c *Conn) awaitLastJobs(ctx context.Context) {
	jobs := c.countJobs(ctx, entry.PauseAll)
	if jobs.AutoAck {
		task.Sleep(ctx, lastJobsWait)
	}
	for (jobs.Unsettled > 0 || c.readers.unsettled()) && !c.isOver() && task.Sleep(ctx, jobsInterval) {
		jobs = c.countJobs(ctx, entry.PauseAll)
	}
}

// awaitConfirms stops taking the publishes that await a confirm, and waits until the results of all
// earlier commands are in the outbox.
func (c *Conn) awaitConfirms(ctx context.Context, d *departure) {
	wait := d.ConfirmWait
	if !d.deadline.IsZero() && c.MayPublishUnconfirmed() { // too little time for the answer would lose messages
		wait = min(wait, max(time.Until(d.deadline)-c.opts.CloseTimeout-lastJobsWait, lastJobsWait))
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	c.Call(func() {
		if !c.left {
			c.protocol.Intake.BeginClose()
			c.protocol.Receiver.FlowChanged()
		}
	})
	c.askSessions(ctx, func(s *session.Session) <-chan session.Jobs {
		d.sessions = append(d.sessions, s)
		s.DeferDetach(true)
		return s.Barrier()
	})
}

func (c *Conn) countJobs(ctx context.Context, pause entry.DrainPause) session.Jobs {
	return c.askSessions(ctx, func(s *session.Session) <-chan session.Jobs { return s.Drain(pause) })
}

// askSessions calls ask on the reading goroutine for each of the connection's sessions. It returns the
// sum of the answers that arrive before the connection or ctx ends.
func (c *Conn) askSessions(ctx context.Context, ask func(*session.Session) <-chan session.Jobs) (sum session.Jobs) {
	asked := make(chan []<-chan session.Jobs, 1)
	c.Call(func() {
		var answers []<-chan session.Jobs
		for _, s := range c.sessions() {
			answers = append(answers, ask(s))
		}
		asked <- answers
	})
	for _, answer := range receive(ctx, c.over, asked) {
		jobs := receive(ctx, c.over, answer)
		sum.Unsettled += jobs.Unsettled
		sum.AutoAck = sum.AutoAck || jobs.AutoAck
	}
	return sum
}

// receive returns the next value of a channel, or zero if ctx ends or stop is closed first.
func receive[T any](ctx context.Context, stop <-chan struct{}, from <-chan T) (value T) {
	select {
	case value = <-from:
	case <-stop:
	case <-ctx.Done():
	}
	return value
}

// sessions returns the sessions of a connection that is still read. Only the reading goroutine may
// call it.
func (c *Conn) sessions() (list []*session.Session) {
	if c.left {
		return nil
	}
	all := []Session{c.Session()}
	if c.protocol.Joined != nil {
		all = append(all, c.protocol.Joined()...)
	}
	for _, x := range all {
		if s, ok := x.(*session.Session); ok {
			list = append(list, s)
		}
	}
	return list
}

// wroteDrainClose is called by the writer after the close frame of a drain.
func (c *Conn) wroteDrainClose() {
	c.protocol.Sender.Report(true)
	if c.protocol.EndsByEOF {
		c.closeWrite()
	}
}

// endDrain waits until the last commands of a drained connection are applied, and detaches its sessions.
func (c *Conn) endDrain() {
	d := c.departure.Load()
	if d == nil {
		return
	}
	c.awaitStored(d)
	if d.Detach != nil && len(d.sessions) > 0 {
		<-d.Detach
	}
	for _, s := range d.sessions {
		s.DeferDetach(false)
		s.Detach()
	}
}

func (c *Conn) awaitStored(d *departure) {
	defer close(d.stored)
	wait := d.ConfirmWait
	if !d.deadline.IsZero() { // a stopping node needs the rest of its time for the checkpoint
		wait = min(wait, time.Until(d.deadline))
	}
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	var answers []<-chan session.Jobs
	for _, s := range d.sessions {
		answers = append(answers, s.Barrier())
	}
	for _, answer := range answers {
		receive(ctx, nil, answer)
	}
	c.closer.Wait(c.opts.CloseTimeout, d.deadline)
}
