package sidecar

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file passes a session from one link to the next.

const (
	// suspicionTimeout is the silence after which a connection looks for a second link. A node sends a frame every
	// second.
	suspicionTimeout = 2 * time.Second
	// redoPause delays the new deliveries of a connection that has repeated lost ones, so that other workers can take
	// their own messages back first.
	redoPause = time.Second
)

// carry reads one node after another, and returns how the session has ended.
func (c *conn) carry(o *opening) (err error) {
	defer c.endInterruption("")
	for since := time.Now(); err == nil; {
		l, began, stored, passed := o.link, time.Now(), c.mark.Stored, c.passed
		o, err = c.serveLink(l)
		cause := c.leave(l, err)
		if final(cause) != nil || errors.Is(cause, errClosed) || c.ctx.Err() != nil {
			return cause
		}
		progressed := c.passed != passed || c.mark.Stored != stored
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
	x := &scan{mark: c.mark, blocked: c.out.blocked}
	defer func() { c.s.memory.release(&x.large) }()
	for second == nil && err == nil {
		switch err = c.readNode(l, x); {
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
		c.endOutage()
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
	_, closedByNode := errors.AsType[*closure](err)
	c.mu.Lock()
	c.link = nil
	c.s.processes.leave(l)
	idle := !l.sending
	broken := l.broken
	// A node that gets no input keeps sending, and then hangs up because it has missed the heartbeats.
	stalled := !closedByNode && c.ctx.Err() == nil && l.sent > c.mark.Read && time.Since(c.progressed) >= time.Second
	if !closedByNode { // otherwise the node's last mark has said how much it has applied
		c.hello.Sent = max(c.hello.Sent, l.sent)
	}
	c.mu.Unlock()
	if stalled {
		c.s.nodes.noteStall(l.node)
	}
	if closedByNode && idle {
		_ = l.put(closeOk()) // without it, the session ends a few seconds later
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
		c.changed.Broadcast()
	}
}

// reconnect finds a node that has the session.
func (c *conn) reconnect(ctx context.Context, since time.Time) (*opening, error) {
	return c.find(ctx, search{since: since, logsIn: true, try: func(ctx context.Context, n *node) (*opening, error) {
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
	}})
}

// adopt makes a link the connection's, and resends the input that its node needs.
func (c *conn) adopt(o *opening) error {
	defer c.endHold()
	for _, l := range c.unanswered {
		l.close()
	}
	c.unanswered = nil
	c.spareUnreadInput()
	r := o.resumed
	c.mu.Lock()
	if r.From < c.in.first || r.From > c.in.end {
		c.noteLostResults()
		c.mu.Unlock()
		_ = o.put(closeWith(wire.ReplyConnectionForced, "the connection cannot be resumed").frame()) // ends the session at once
		o.close()
		return errors.New("the cluster has lost input that the sidecar no longer had, so confirmed messages may be missing")
	}
	promoted := c.hello.Resumes && r.Generation != c.generation.number
	if c.hello.Resumes && !r.Recovering && !c.isHeadless {
		c.s.report.resumed()
	}
	c.continueFrom(o, promoted)
	c.endOutage()
	switch {
	case r.Released:
		c.recoverInput("its deliveries, consumers and exclusive queues were released, because its lease had expired")
	case r.Recovering:
		c.recoverInput("a standby was promoted that had not received all deliveries and replies of this connection")
	case !promoted && !r.Redoes: // otherwise the resent input can still fail
		c.endInterruption(o.node.address)
	}
	c.endWatch()
	c.repeatQueries()
	if c.in.end > 0 || c.closeFrame != nil || len(c.queries.unsent) > 0 {
		c.sendLater()
	}
	c.mu.Unlock()
	c.s.noteGeneration(c.login.vhost, c.generation)
	return nil
}

// continueFrom takes over the positions of a resume. c.mu is held.
func (c *conn) continueFrom(o *opening, promoted bool) {
	r, h := o.resumed, &c.hello
	h.Resumes = true
	h.Group = r.Group
	h.Number = r.Number
	h.Name = r.Name
	if promoted {
		h.Doubtful = h.Sent
	}
	if promoted && c.in.published > r.From {
		c.noteRepeated()
	}
	if r.Redoes {
		h.RedoEnd = h.End
		o.creditFrom = time.Now().Add(redoPause)
	}
	c.leased = r.Leased
	c.ticket = r.Ticket
	c.generation = o.generation()
	c.promised = max(c.promised, c.mark.Stored)
	c.mark.Received = r.Received
	c.mark.Read = r.From
	c.mark.Stored = r.From
	c.mark.Replicated = min(c.mark.Replicated, r.From)
	c.out.rewind(r.Received)
	c.link = o.link
	c.s.processes.join(o.link, r.Process)
	c.progressed = time.Now()
	o.sent = r.From
	o.backlog = c.in.end
	o.lastWrite = time.Now()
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
	c.outage = since
	if c.listens() && c.lost == nil && !c.interrupted.Swap(true) {
		c.s.report.interrupt(from.address, cause, since)
	}
}

// endInterruption reverses interrupt, if that was called. node is "" unless the application continues at a new link.
func (c *conn) endInterruption(node string) {
	if c.interrupted.Swap(false) {
		c.s.report.endInterruption(node)
	}
}
