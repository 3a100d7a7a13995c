package sidecar

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// conn is an application's connection. One goroutine finds nodes and reads them, and another reads the
// application. Each writes to the other side itself, so a request passes no further goroutine.
type conn struct {
	s          *Sidecar
	app        socket
	ctx        context.Context
	cancel     context.CancelFunc
	local      bool        // the application is on this host
	isHeadless bool        // see closed.go
	watched    *generation // set for a watch connection
	login      login       // constant once the connection is open

	// These belong to the goroutine that reads the nodes.
	overLoopback bool // the first node was reached over loopback
	memos        map[uint64][]byte
	passed       int // bytes of the nodes' output so far
	memoBytes    int

	mu         sync.Mutex // never held during I/O
	changed    sync.Cond
	hello      exact.Hello // only the goroutine that reads the nodes changes it and the next two
	generation generation
	mark       exact.Mark // the last one, without memos
	link       *link      // nil during an outage
	secret     []byte     // from the last connection.update-secret
	ticker     *time.Timer
	progressed time.Time // when the node last read or stored input, or the link was made
	promised   uint64    // an earlier node has stored the input before this offset
	over       bool
	in         inputLog
	out        output
	ending
}

func newConn(s *Sidecar, nc net.Conn) *conn {
	c := &conn{s: s, app: socket{Conn: nc}, local: isLocal(nc.RemoteAddr()), memos: map[uint64][]byte{}}
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.changed.L = &c.mu
	c.hello.Session = rand.Text()
	c.in.total = &s.buffered
	return c
}

// spawn runs f in a goroutine, which must end when the connection's sockets are closed.
func (c *conn) spawn(f func()) {
	go func() {
		defer panics.Recover(c.s.o.Logger, panics.Connection, c.abort)
		f()
	}()
}

func (c *conn) serve() {
	for len(c.app.unread()) < len(header091) {
		if c.app.fill(handshakeTimeout) != nil {
			return
		}
	}
	header := string(c.app.unread()[:len(header091)])
	known := header == header091 || header == header09
	try := c.connectPlain
	if known {
		c.app.consume(len(header))
		try = c.handshake
	}
	o, err := c.find(time.Now(), known, try)
	switch {
	case err == nil && o.resumed != nil:
		c.protect(o)
	case err == nil:
		c.forward(o)
	case known && final(err) != nil && c.app.put(final(err).frame()) == nil:
		_, _ = c.app.next(closeTimeout) // closing the socket before the reply would reset it
	}
}

// protect runs an open connection with an exact session.
func (c *conn) protect(o *opening) {
	c.s.report.count(func(s *Stats) { s.Protected++ })
	defer c.s.report.count(func(s *Stats) { s.Protected-- })
	c.overLoopback = isLocal(o.RemoteAddr())
	_ = c.app.put(o.last) // reading reports a closed socket
	err := c.adopt(o)
	c.startTicker()
	c.spawn(c.readApplication)
	if err == nil {
		err = c.carry(o)
	}
	if errors.Is(err, errClosed) {
		c.keepUnreplicated()
	}
	c.finish(err)
}

func (c *conn) startTicker() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.lastWrite = time.Now()
	c.ticker = time.AfterFunc(c.tickInterval(), c.tick)
}

// carry reads one node after another, and returns how the session has ended.
func (c *conn) carry(o *opening) (err error) {
	for since := time.Now(); err == nil; {
		began, stored, passed := time.Now(), c.mark.Stored, c.passed
		err = c.leave(o.link, c.readNode(o.link))
		if final(err) != nil || errors.Is(err, errClosed) || c.ctx.Err() != nil {
			break
		}
		if c.passed != passed || c.mark.Stored != stored || time.Since(began) >= time.Second {
			since = time.Now()
		} else { // a failure that repeats at once must neither spin nor last forever
			task.Sleep(c.ctx, min(time.Since(since)/8, time.Second))
		}
		o, err = c.resume(o.node, err, since)
	}
	return err
}

// leave closes a link that has ended with err, and returns the first cause.
func (c *conn) leave(l *link, err error) error {
	c.mu.Lock()
	c.link = nil
	idle := !l.sending
	broken := l.broken
	c.mu.Unlock()
	_, closedByNode := errors.AsType[*closure](err)
	if closedByNode && idle {
		_ = l.put(closeOk()) // without it, the session ends a few seconds later
	}
	l.close()
	if isTimeout(err) {
		c.s.nodes.failed(l.node, err)
	}
	if broken != nil && errors.Is(err, net.ErrClosed) {
		return broken
	}
	return err
}

// resume continues the session after the loss of a node.
func (c *conn) resume(from *node, cause error, since time.Time) (*opening, error) {
	to := ""
	c.s.report.interrupt(from.address, cause)
	defer func() { c.s.report.endInterruption(to) }()
	o, err := c.reconnect(since)
	if err != nil {
		return nil, c.cannotResume(cause, err)
	}
	if !o.resumed.Recovering {
		to = o.node.address
	}
	return o, nil
}

// reconnect finds a node that has the session.
func (c *conn) reconnect(since time.Time) (*opening, error) {
	o, err := c.find(since, true, func(n *node) (*opening, error) {
		c.s.resumes <- struct{}{}
		defer func() { <-c.s.resumes }()
		if !c.s.nodes.usable(n) {
			return nil, errOutdated
		}
		return c.handshake(n)
	})
	if err == nil {
		err = c.adopt(o)
	}
	return o, err
}

// adopt makes a link the connection's, and resends the input that its node needs.
func (c *conn) adopt(o *opening) error {
	r := o.resumed
	c.mu.Lock()
	if r.From < c.in.first || r.From > c.in.end {
		c.mu.Unlock()
		_ = o.put(closeWith(wire.ReplyConnectionForced, "the connection cannot be resumed").frame()) // ends the session at once
		o.close()
		return errors.New("the cluster has lost input that the sidecar no longer had, so confirmed messages may be missing")
	}
	c.hello.Resumes = true
	c.hello.Group = r.Group
	c.hello.Number = r.Number
	c.generation = generation{r.VhostID, r.Generation}
	c.promised = max(c.promised, c.mark.Stored)
	c.mark.Received = r.Received
	c.mark.Read = r.From
	c.mark.Stored = r.From
	c.mark.Replicated = min(c.mark.Replicated, r.From)
	c.out.taken.Received = min(c.out.taken.Received, r.Received)
	c.link = o.link
	c.progressed = time.Now()
	o.sent = r.From
	o.lastWrite = time.Now()
	if r.Recovering {
		c.recoverInput("a standby was promoted that had not received all deliveries and replies of this connection")
	}
	c.endWatch()
	if c.in.end > 0 || c.closeFrame != nil {
		c.sendLater()
	}
	c.mu.Unlock()
	c.s.noteGeneration(c.login.vhost, c.generation)
	return nil
}

// leaveOlder moves the connection if its node belongs to a former primary.
func (c *conn) leaveOlder(newest generation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link != nil && c.generation.vhostID == newest.vhostID && c.generation.number < newest.number {
		c.link.broken = errors.New("another site was promoted")
		c.link.close()
		c.changed.Broadcast()
	}
}

func (c *conn) heartbeat() time.Duration {
	return time.Duration(c.login.tuning.Heartbeat) * time.Second
}

func (c *conn) tickInterval() time.Duration {
	if c.heartbeat() == 0 {
		return time.Second
	}
	return min(c.heartbeat()/4, time.Second)
}

// tick sends heartbeats and late receipts, and ends closes that take too long.
func (c *conn) tick() {
	defer panics.Recover(c.s.o.Logger, panics.Connection, c.abort)
	if c.isHeadless { // the sidecar does not list it
		c.leaveOlder(c.s.newestGeneration(c.login.vhost))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		return
	}
	c.ticker.Reset(c.tickInterval())
	due := func(last time.Time) bool {
		return c.heartbeat() > 0 && time.Since(last) > c.heartbeat()/2-c.tickInterval()
	}
	if due(c.out.lastWrite) && !c.out.writing {
		c.queue(wire.AppendHeartbeat(nil))
	}
	if l := c.link; l != nil && (due(l.lastWrite) || l.receipt != c.receipt() || c.outputFull()) {
		l.beat = true // while the node is not read, only a write can reveal its loss
		c.sendLater()
	}
	if !c.isHeadless {
		c.limitClose()
	}
}
