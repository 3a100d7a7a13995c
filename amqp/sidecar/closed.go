package sidecar

import (
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// An application may close its connection before an asynchronous standby has its publishes. The session ends at
// once, but the sidecar keeps the input. It then opens a watch connection to the vhost, which sends one request.
// When the standby has that request, it has all earlier input. If the watch finds a newer generation instead, the
// closed connections are resumed once more, to resend their publishes.

const (
	// watchDelay lets the closed connections of a busy application share one watch.
	watchDelay = time.Second
	// unwatchedWait is how long the input is kept if no watch can log in.
	unwatchedWait = 10 * time.Minute
	// limitPause is the wait between two watches that a connection limit refuses.
	limitPause = 10 * time.Second
	// closedBytes is about the memory of a closed connection without its input.
	closedBytes = 4 << 10
)

// closedConns has the closed connections whose publishes a standby may not have.
type closedConns struct {
	mu      sync.Mutex
	byVhost map[string][]*conn   // a vhost has an entry while its goroutine runs
	all     map[*conn]generation // as of the close; includes those that the goroutines have taken
}

func (x *closedConns) isEmpty() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.all) == 0
}

// hasOlder reports whether a connection was closed before a promotion.
func (x *closedConns) hasOlder(promoted generation) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, g := range x.all {
		if promoted.follows(g) {
			return true
		}
	}
	return false
}

func (x *closedConns) remove(c *conn) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.all, c)
}

// headless returns a connection without an application, which logs in as c does.
func (c *conn) headless() *conn {
	nc, _ := net.Pipe()
	x := newConn(c.s, nc)
	x.local = c.local
	x.overLoopback = c.overLoopback
	x.login = c.login
	x.login.mu = new(longlock.Mutex)
	x.secret = c.secret
	x.generation = c.generation
	x.dismissed = time.Now()
	x.isHeadless = true
	return x
}

// keepUnreplicated passes on the input of a session that has ended, if a standby may not have its publishes.
// Declarations count too, because the connections that rely on them stay open, and so never repeat them.
func (c *conn) keepUnreplicated() {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.s
	declares := c.leased && min(c.in.declared, c.mark.Stored) > max(c.in.first, c.mark.Replicated)
	c.mark.Stored = c.in.end // the session has ended in order, so only incomplete messages are not stored
	if !c.hasUnreplicated() && !declares {
		c.noteForgotten()
		return
	}
	if s.memory.full() {
		s.overflow()
		c.noteForgotten()
		return
	}
	c.keepInput()
}

// keepForFormerDeployment passes on the remaining publishes of a connection whose deployment seems replaced. That
// deployment can still return, or promote a standby that does not have them.
func (c *conn) keepForFormerDeployment() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasUnreplicated() && c.ctx.Err() == nil {
		c.keepInput()
	}
}

// keepInput moves the input to a closed connection, which waits for a watch. c.mu is held.
func (c *conn) keepInput() {
	x := c.headless()
	x.hello = c.hello
	x.ticket = c.ticket
	x.hello.Recovering = true
	x.mark = c.mark
	// Without the connection's memo, a promoted standby would not notice that it has lost the queues of these publishes.
	x.keepMemos([]exact.Memo{{Data: c.memos[0]}})
	x.closeFrame = c.closeFrame
	x.closeSent = c.closeSent
	x.promised = c.promised
	x.copiedElsewhere = c.copiedElsewhere
	x.wantsOk = c.wantsOk
	x.out.progress = c.out.progress
	if c.out.writing || c.wantsOk { // a final receipt must return nothing that the application has got
		x.out.written = c.mark.Received
	}
	x.channels = c.channels
	x.outage = time.Now()
	x.in = c.in
	x.in.large = nil
	c.in.chunks = nil
	c.in.published = 0
	x.results = c.results
	c.results.counted = false
	c.s.memory.input.Add(closedBytes)
	c.s.keepClosed(x)
}

func (s *Sidecar) keepClosed(c *conn) {
	s.closed.mu.Lock()
	defer s.closed.mu.Unlock()
	s.closed.all[c] = c.generation
	vhost := c.login.vhost
	list, watched := s.closed.byVhost[vhost]
	s.closed.byVhost[vhost] = append(list, c)
	if !watched {
		s.serving.Go(func() {
			defer panics.Recover(s.o.Logger, panics.Connection, nil)
			s.watchClosed(vhost)
		})
	}
}

// watchClosed frees a vhost's closed connections, in their order, until none is left.
func (s *Sidecar) watchClosed(vhost string) {
	var batch []*conn
	for {
		task.Sleep(s.ctx, watchDelay)
		if batch = s.takeClosed(vhost, batch); len(batch) == 0 {
			return
		}
		now, replicated := s.watchAny(vhost, batch)
		batch = slices.DeleteFunc(batch, func(c *conn) bool { return c.endClosed(now, replicated) })
	}
}

// watchAny is watch with the newest login that is not refused, as after a change of its password. Without an answer,
// it returns the generation that the open connections have seen.
func (s *Sidecar) watchAny(vhost string, batch []*conn) (_ generation, answered bool) {
	for _, c := range slices.Backward(batch) {
		if !c.watchRefused.IsZero() && !(c.watchAtLimit && overdue(c.watchRefused, limitPause)) {
			continue
		}
		now, err := c.watch()
		refusal := final(err)
		if refusal == nil {
			return now, true
		}
		if refusal.ReplyCode != wire.ReplyAccessRefused && refusal.ReplyCode != wire.ReplyNotAllowed {
			break // the watch's own session has ended
		}
		s.report.warn("cannot find out whether the standby has the publishes of closed connections", refusal.Error(), "vhost", vhost)
		for _, other := range batch { // more logins could lock the account
			if (other.watchRefused.IsZero() || other.watchAtLimit) && other.loginKey(nil) == c.loginKey(nil) {
				other.watchRefused = time.Now()
				other.watchAtLimit = refusal.namesConnectionLimit()
			}
		}
	}
	return s.newestGeneration(vhost), false
}

// endClosed frees a closed connection after a watch, unless it must wait longer.
func (c *conn) endClosed(now generation, replicated bool) (ended bool) {
	s := c.s
	switch {
	case s.ctx.Err() != nil:
	case now.follows(c.generation):
		c.resendClosed()
	case !sameDeployment(now.deployment, c.generation.deployment): // its answer says nothing about this connection's standby
		if !overdue(c.outage, keptSession) && !s.memory.full() {
			return false
		}
		s.report.warn("no longer keeps publishes for the former deployment", "its standby may not have them", "vhost", c.login.vhost)
	case replicated && c.mark.Stored < c.in.end && !c.copiedElsewhere: // the former deployment has returned
		c.resendClosed()
	case replicated:
		c.mark.Replicated = c.in.end
	case !c.watchRefused.IsZero() && s.memory.full():
		s.overflow()
	case c.watchAtLimit || !overdue(c.watchRefused, unwatchedWait):
		return false
	}
	if !now.follows(c.generation) {
		c.noteForgotten()
	}
	c.abort()
	s.closed.remove(c)
	s.memory.input.Add(-closedBytes)
	return true
}

// takeClosed appends a vhost's newly closed connections to batch. If the result is empty, the caller must end.
func (s *Sidecar) takeClosed(vhost string, batch []*conn) []*conn {
	s.closed.mu.Lock()
	defer s.closed.mu.Unlock()
	batch = append(batch, s.closed.byVhost[vhost]...)
	s.closed.byVhost[vhost] = nil
	if len(batch) == 0 {
		delete(s.closed.byVhost, vhost)
	}
	return batch
}

// watch returns the vhost's generation, once its standbys have all earlier input or that generation is not c's.
func (c *conn) watch() (generation, error) {
	w := c.ownConnection("sidecar: waiting for the standby")
	defer w.abort()
	w.watched = &c.generation
	w.generation.deployment = c.generation.deployment
	w.addMethod(0, &wire.AccessRequest{})
	o, err := w.openOwn()
	if o != nil {
		err = w.carryHeadless(o)
	}
	return w.generation, err
}

// endWatch closes a watch connection that has its answer. c.mu is held.
func (c *conn) endWatch() {
	if c.watched == nil {
		return
	}
	if c.mark.Replicated > 0 || c.generation.follows(*c.watched) || !c.generation.sameVhost(*c.watched) {
		c.endInput(closeWith(wire.ReplyReplySuccess, "the watch is over").frame())
	}
}

// resendClosed resends the input that a promoted standby does not have. Failures are logged where they occur.
func (c *conn) resendClosed() {
	o, err := c.reconnect(c.ctx, time.Now())
	if err != nil {
		if err = c.cannotResume(nil, err); errors.Is(err, errClosed) {
			c.mark.Replicated = c.in.end // the cluster has the close, and so all earlier input; its workers can stay
		} else if c.ctx.Err() == nil {
			c.promised = max(c.promised, c.mark.Stored)
			c.copiedElsewhere = false
			c.mark.Stored = c.mark.Replicated // if the rescue fails too, these publishes count as discarded
			c.passOnInput(err)
		}
	} else if errors.Is(c.carryHeadless(o), errClosed) {
		c.s.report.warn("resent the publishes of closed connections", "the serving cluster did not have them", "vhost", c.login.vhost)
	}
}
