package sidecar

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file passes a session from one link to the next.

// suspicionTimeout is the silence after which a connection looks for a second link. A node sends a frame every second.
const suspicionTimeout = 2 * time.Second

// carry reads one node after another, and returns how the session has ended.
func (c *conn) carry(o *opening) (err error) {
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.endInterruption("")
	}()
	for since := time.Now(); err == nil; {
		l, began, progress := o.link, time.Now(), c.progress
		o, err = c.serveLink(l)
		cause := c.leave(l, err)
		if frames.Final(cause) != nil || errors.Is(cause, state.ErrClosed) || c.ctx.Err() != nil {
			return cause
		}
		progressed := c.progress != progress
		if o != nil && !progressed { // a message that needs longer than the time between two stalls must still arrive
			c.linkTimeout = min(2*c.linkTimeout, time.Minute)
		}
		if progressed || time.Since(began) >= time.Second {
			since = time.Now()
		} else { // a failure that repeats at once must neither spin nor last forever
			task.Sleep(c.ctx, min(time.Since(since)/8, time.Second))
		}
		if o == nil {
			c.interrupt(l.node, cause, time.Now())
			o, err = c.reconnect(c.ctx, since)
		}
		if err == nil {
			err = c.adopt(o)
		}
		if err != nil {
			err = c.cannotResume(cause, err)
		}
	}
	return err
}

// serveLink reads a link until it ends, or until a second link has resumed the session.
func (c *conn) serveLink(l *link) (second *opening, err error) {
	x := newScan(c, l)
	defer x.close()
	for second == nil && err == nil {
		switch err = x.read(); {
		case isTimeout(err):
			second, err = c.suspect(l, err)
		case errors.Is(err, errMove):
			second, err = c.move(l, x.suggested), nil
			x.suggested = ""
		}
	}
	return second, err
}

// suspect looks for a second link while the first is silent. It returns neither a link nor an error if the first
// answers again. The first stays open, because its node would take a close for the sidecar's death.
func (c *conn) suspect(l *link, silence error) (*opening, error) {
	since := time.Now().Add(-c.linkTimeout)
	c.s.nodes.noteStall(l.node)
	c.s.nodes.suspect(l.node, silence, since)
	c.interrupt(l.node, silence, since)
	ctx, answered := context.WithCancel(c.ctx)
	defer answered()
	stopped := make(chan struct{})
	c.spawn(func() {
		defer close(stopped)
		if err := l.fill(0); err == nil {
			answered()
		} else {
			c.mu.Lock()
			defer c.mu.Unlock()
			l.broken = cmp.Or(l.broken, err)
		}
	})
	o, err := c.reconnect(ctx, since)
	if err != nil && ctx.Err() != nil {
		<-stopped
		c.s.nodes.forgetStall(l.node)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.step(state.Recovered{})
		c.endInterruption("")
		return nil, c.ctx.Err()
	}
	l.close()
	<-stopped
	if err != nil {
		return nil, c.cannotResume(silence, err)
	}
	return o, nil
}

// leave closes a link that has ended with err, and returns the first cause.
func (c *conn) leave(l *link, err error) error {
	_, closedByNode := errors.AsType[*frames.Closure](err)
	c.mu.Lock()
	c.link = nil
	c.s.processes.leave(l)
	idle, broken, status := !l.sending, l.broken, c.session.Link()
	c.mu.Unlock()
	last := c.pass(state.Unlinked{ByNode: closedByNode}).Frames
	// A node that gets no input keeps sending, and then hangs up because it has missed the heartbeats.
	if !closedByNode && c.ctx.Err() == nil && status.Unread && time.Since(status.Progressed) >= time.Second {
		c.s.nodes.noteStall(l.node)
	}
	if closedByNode && idle {
		_ = l.put(slices.Concat(append(last, frames.CloseOk())...)) // without it, the session ends a few seconds later
	}
	l.close()
	if broken != nil && (errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrClosedPipe)) {
		return broken
	}
	return err
}

// breakLink ends the connection's link, if it has one. c.mu is held.
func (c *conn) breakLink(why error) {
	if l := c.link; l != nil {
		l.broken = why
		l.close()
		l.reviewWait(c)
		c.changed.Broadcast()
	}
}

// reconnect finds a node that has the session.
func (c *conn) reconnect(ctx context.Context, since time.Time) (*opening, error) {
	return c.find(ctx, since, func(ctx context.Context, n *node) (*opening, error) {
		select {
		case c.s.resumes <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		defer func() { <-c.s.resumes }()
		if !c.s.nodes.usable(n) {
			return nil, errOutdated
		}
		o, err := c.handshake(ctx, n)
		if err != nil {
			c.endHold()
		}
		return o, err
	})
}

// adopt makes a link the connection's.
func (c *conn) adopt(o *opening) error {
	defer c.endHold()
	for _, l := range c.unanswered {
		l.close()
	}
	c.unanswered = nil
	c.spareUnreadInput()
	if err := c.resumeAt(o); err != nil {
		_ = o.put(frames.Forced("the connection cannot be resumed").Frame()) // ends the session at once
		o.close()
		return err
	}
	c.s.noteGeneration(c.login.vhost, c.generation)
	return nil
}

func (c *conn) resumeAt(o *opening) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	actions := c.session.Step(state.Resumed{Resumed: o.resumed}, time.Now())
	if actions.Err == nil {
		c.login.ticket = o.resumed.Ticket
		c.generation = o.generation()
		c.link = o.link
		o.lastWrite = time.Now()
		c.s.processes.join(o.link, o.resumed.Process)
		c.tunnel.repeatQueries()
	}
	c.act(&actions)
	return actions.Err
}

// cannotResume returns the end of a connection that was interrupted by cause, and then refused with err.
func (c *conn) cannotResume(cause, err error) error {
	if c.ctx.Err() != nil {
		return c.ctx.Err()
	}
	refused := state.Refused{Reason: frames.Reason(err)}
	if why := frames.Final(err); why != nil {
		refused.Code = why.ReplyCode
	}
	if _, explained := errors.AsType[*frames.Closure](cause); explained {
		refused.Reason += ", after " + cause.Error()
	}
	return c.pass(refused).Err
}

// leaveOlder moves the connection if its node belongs to a former primary.
func (c *conn) leaveOlder(newest generation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if newest.follows(c.generation) {
		c.breakLink(errors.New("another site was promoted"))
	}
}

// interrupt records that the application has had nothing from a node since a time.
func (c *conn) interrupt(from *node, cause error, since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.step(state.Interrupted{Since: since})
	if c.session.Hidden() && !c.interrupted {
		c.interrupted = true
		c.s.report.interrupt(from.address, cause, since)
	}
}

// endInterruption reverses interrupt, if that was called. node is "" unless the application continues at a new link.
// c.mu is held.
func (c *conn) endInterruption(node string) {
	if c.interrupted {
		c.interrupted = false
		c.s.report.endInterruption(node)
	}
}
