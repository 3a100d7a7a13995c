package sidecar

import (
	"errors"
	"net"
	"sync"
	"time"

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
	// closedBytes is about the memory of a closed connection without its input.
	closedBytes = 4 << 10
)

// closedConns has the closed connections whose publishes a standby may not have.
type closedConns struct {
	mu      sync.Mutex
	byVhost map[string][]*conn // a vhost has an entry while its goroutine runs
}

// headless returns a connection without an application, which logs in as c does.
func (c *conn) headless() *conn {
	nc, _ := net.Pipe()
	x := newConn(c.s, nc)
	x.local = c.local
	x.overLoopback = c.overLoopback
	x.login = c.login
	x.secret = c.secret
	x.generation = c.generation
	x.dismissed = time.Now()
	x.isHeadless = true
	return x
}

// keepUnreplicated passes on the input of a session that has ended, if a standby may not have its publishes.
func (c *conn) keepUnreplicated() {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.s
	if c.in.published <= max(c.in.first, c.mark.Replicated) {
		return
	}
	if s.buffered.Load() > s.o.MemoryLimit {
		s.report.overflow()
		return
	}
	x := c.headless()
	x.hello = c.hello
	x.hello.Recovering = true
	x.mark = c.mark
	x.closeFrame = c.closeFrame
	x.closeSent = true
	x.in = c.in
	c.in.chunks = nil
	s.buffered.Add(closedBytes)
	s.keepClosed(x)
}

func (s *Sidecar) keepClosed(c *conn) {
	s.closed.mu.Lock()
	defer s.closed.mu.Unlock()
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
		newest := batch[len(batch)-1]
		now, err := newest.watch()
		refusal := final(err)
		if refusal != nil && refusal.ReplyCode != wire.ReplyAccessRefused && time.Since(newest.dismissed) < s.o.OutageTimeout {
			continue // for example, the user is at a connection limit
		}
		if refusal != nil {
			s.report.warn("cannot find out whether the standby has the publishes of closed connections", refusal.Error(), "vhost", vhost)
		}
		for _, c := range batch {
			if now.vhostID == c.generation.vhostID && now.number > c.generation.number {
				c.resendClosed()
			}
			c.abort()
			s.buffered.Add(-closedBytes)
		}
		batch = nil
	}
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
	w := c.headless()
	defer w.abort()
	w.watched = &c.generation
	w.generation = generation{}
	w.login.rename("sidecar: waiting for the standby")
	w.in.add(wire.AppendMethod(nil, 0, &wire.AccessRequest{}), 1)
	o, err := w.find(time.Now(), true, w.handshake)
	if err != nil {
		return generation{}, err
	}
	if o.resumed == nil {
		o.close()
		return generation{}, nil
	}
	w.startTicker()
	if err = w.adopt(o); err == nil {
		err = w.carry(o)
	}
	return w.generation, err
}

// endWatch closes a watch connection that has its answer. c.mu is held.
func (c *conn) endWatch() {
	if c.watched != nil && (c.mark.Replicated > 0 || c.generation != *c.watched) {
		c.endInput(closeWith(wire.ReplyReplySuccess, "the watch is over").frame())
	}
}

// resendClosed resends the input that a promoted standby does not have. Failures are logged where they occur.
func (c *conn) resendClosed() {
	o, err := c.reconnect(time.Now())
	if err != nil {
		_ = c.cannotResume(nil, err)
		return
	}
	c.startTicker()
	if errors.Is(c.carry(o), errClosed) {
		c.s.report.warn("resent the publishes of closed connections", "a standby was promoted without them", "vhost", c.login.vhost)
		c.keepUnreplicated()
	}
}
