package sidecar

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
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
	// limitPause is the wait between two watches that a connection limit refuses.
	limitPause = 10 * time.Second
	// closedBytes is about the memory of a closed connection without its input.
	closedBytes = 4 << 10
)

// closedConns has the connections whose sessions are kept.
type closedConns struct {
	mu      sync.Mutex
	byVhost map[string][]*closedConn // a vhost has an entry while its watch runs
	all     map[*conn]generation     // as of the close; includes those that the watches have taken
}

// closedConn is a watch's record of a connection.
type closedConn struct {
	*conn
	as      *login    // its own, or a successor
	refused time.Time // when the watch could not use that
	atLimit bool      // a connection limit has refused it, so a later try can succeed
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

// keepClosed carries out state.Keep. c.mu is held.
func (s *Sidecar) keepClosed(c *conn) {
	x := &s.closed
	x.mu.Lock()
	defer x.mu.Unlock()
	_, known := x.all[c]
	x.all[c] = c.generation
	if known {
		return
	}
	s.shared.Input.Add(closedBytes)
	vhost := c.login.vhost
	list, watched := x.byVhost[vhost]
	x.byVhost[vhost] = append(list, &closedConn{conn: c, as: c.login})
	if !watched {
		s.serving.Go(func() {
			defer panics.Recover(s.o.Logger, panics.Connection, nil)
			(&watch{s: s, vhost: vhost}).run()
		})
	}
}

// watch frees the closed connections of a vhost, in their order.
type watch struct {
	s     *Sidecar
	vhost string
	batch []*closedConn

	refused *login // the last one
}

// run returns when no closed connection is left.
func (w *watch) run() {
	for {
		task.Sleep(w.s.ctx, watchDelay)
		if !w.take() {
			return
		}
		now, answered := w.askAny()
		w.batch = slices.DeleteFunc(w.batch, func(c *closedConn) bool {
			w.decide(c, now, answered)
			return w.removeUnlessKept(c.conn)
		})
	}
}

// take adds the newly closed connections to the batch. If that is empty, it reports false, and the watch must end.
func (w *watch) take() bool {
	x := &w.s.closed
	x.mu.Lock()
	defer x.mu.Unlock()
	w.batch = append(w.batch, x.byVhost[w.vhost]...)
	x.byVhost[w.vhost] = nil
	if len(w.batch) == 0 {
		delete(x.byVhost, w.vhost)
	}
	return len(w.batch) > 0
}

func (w *watch) removeUnlessKept(c *conn) (removed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session.Phase() == state.Kept {
		return false
	}
	x := &w.s.closed
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.all, c)
	w.s.shared.Input.Add(-closedBytes)
	return true
}

// askAny is ask with the newest login that is not refused, as after a change of its password. Without an answer,
// it returns the generation that the open connections have seen.
func (w *watch) askAny() (_ generation, answered bool) {
	for _, c := range slices.Backward(w.batch) {
		if !c.refused.IsZero() && !c.atLimit {
			if next := w.s.logins.successor(c.as); next != nil && next != w.refused {
				c.as, c.refused = next, time.Time{}
			}
		}
		if !c.refused.IsZero() && !(c.atLimit && overdue(c.refused, limitPause)) {
			continue
		}
		now, err := w.ask(c)
		if errors.Is(err, state.ErrClosed) {
			return now, true
		}
		refusal := frames.Final(err)
		if refusal == nil || (refusal.ReplyCode != wire.ReplyAccessRefused && refusal.ReplyCode != wire.ReplyNotAllowed) {
			break // the watch's own session has ended
		}
		w.s.report.warn("cannot find out whether the standby has the publishes of closed connections", refusal.Error(), "vhost", w.vhost)
		w.refused = c.as
		for _, other := range w.batch { // more logins could lock the account
			if (other.refused.IsZero() || other.atLimit) && other.as.key(nil) == c.as.key(nil) {
				other.refused = time.Now()
				other.atLimit = namesConnectionLimit(refusal)
			}
		}
	}
	return w.s.newestGeneration(w.vhost), false
}

// ask returns the vhost's generation and state.ErrClosed, once its standbys have all earlier input or that generation
// is not c's.
func (w *watch) ask(c *closedConn) (generation, error) {
	own := c.ownConn(c.as, "sidecar: waiting for the standby", false)
	defer own.abort()
	own.generation.deployment = c.generation.deployment
	own.pass(&state.Received{Bytes: wire.AppendMethod(nil, 0, &wire.AccessRequest{})})
	o, err := own.openOwn()
	if o == nil {
		if err == nil { // the vhost has no exact sessions any more, so no standby could resume them
			err = state.ErrClosed
		}
		return own.generation, err
	}
	watched := c.generation
	err = own.run(o, func() {
		own.spawn(func() {
			own.await(func(x state.Status) bool {
				changed := own.generation.follows(watched) || !own.generation.sameVhost(watched)
				return changed || x.Replicated > 0 || x.Phase >= state.Orphaned
			})
			own.pass(state.Close{Reason: "the watch is over"})
		})
	})
	return own.generation, err
}

// decide ends a closed connection after a question, unless it must wait longer. A refused login ends none, because a
// promotion may have lost its publishes.
func (w *watch) decide(c *closedConn, now generation, replicated bool) {
	s := w.s
	c.mu.Lock()
	status, unstored := c.session.Status(), c.session.Unstored()
	c.mu.Unlock()
	switch {
	case s.ctx.Err() != nil:
		c.abort()
	case status.Phase != state.Kept:
	case now.follows(c.generation):
		w.resend(c.conn)
	case !sameDeployment(now.deployment, c.generation.deployment): // its answer says nothing about this connection's standby
		if overdue(status.Outage, state.KeptSession) || s.shared.Full() {
			s.report.warn("no longer keeps publishes for the former deployment", "its standby may not have them", "vhost", w.vhost)
			c.pass(state.Watched{})
		}
	case replicated && unstored: // the former deployment has returned
		w.resend(c.conn)
	case replicated:
		c.pass(state.Watched{Replicated: true})
	case !c.refused.IsZero() && s.shared.Full():
		c.pass(state.Watched{Overflow: true})
	}
}

// resend resends the input that a promoted standby does not have. Failures are logged where they occur.
func (w *watch) resend(c *conn) {
	c.pass(state.Resend{})
	o, err := c.reconnect(c.ctx, time.Now())
	if err != nil {
		c.finish(c.cannotResume(nil, err))
	} else if errors.Is(c.run(o, nil), state.ErrClosed) {
		w.s.report.warn("resent the publishes of closed connections", "the serving cluster did not have them", "vhost", w.vhost)
	}
}

func overdue(since time.Time, limit time.Duration) bool {
	return !since.IsZero() && time.Since(since) >= limit
}
