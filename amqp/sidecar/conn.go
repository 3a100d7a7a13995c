package sidecar

import (
	"cmp"
	"context"
	"crypto/rand"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/tunnel"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	v10 "github.com/understudy-mq/understudy/amqp/v10"
	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/panics"
)

// ownHeartbeat applies between the sidecar and the node if the application has no heartbeats.
const ownHeartbeat = 10 * time.Second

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
	passed       int       // bytes of the nodes' output so far
	watchRefused time.Time // when a watch could not use the login of this closed connection
	watchAtLimit bool      // a connection limit has refused it, so a later watch can succeed
	memoBytes    int
	linkTimeout  time.Duration // the silence after which a link is suspected
	unanswered   []*link       // those whose hello may have taken the session
	answered     bool          // the sidecar itself has sent connection.open-ok

	// These are nil unless the connection is a tunnel.
	opened atomic.Pointer[exact.Opened]
	front  *tunnel.Application

	interrupted atomic.Bool // the report counts the connection as part of a failover

	mu         sync.Mutex // never held during I/O
	changed    sync.Cond
	hello      exact.Hello // only the goroutine that reads the nodes changes it and the next three
	ticket     string
	generation generation
	mark       exact.Mark // the last one, without memos
	link       *link      // nil during an outage
	secret     []byte     // from the last connection.update-secret
	ticker     *time.Timer
	progressed time.Time // when the node last read or stored input, or the link was made
	promised   uint64    // an earlier node has stored the input before this offset
	outage     time.Time // since when the application has had no node; zero if it has one
	leased     bool      // the session follows version 2 of the protocol
	consumes   bool      // the application has started a consumer
	autoAcks   bool      // one of them acknowledges automatically
	gets       bool      // it has sent a basic.get
	locks      bool      // it has declared an exclusive queue
	over       bool
	results    resultsView
	channels   channels
	queries    queries
	in         inputLog
	out        output
	ending
}

func newConn(s *Sidecar, nc net.Conn) *conn {
	c := &conn{s: s, app: socket{Conn: nc}, local: isLocal(nc.RemoteAddr()), memos: map[uint64][]byte{}}
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.changed.L = &c.mu
	c.hello.Session = rand.Text()
	c.hello.Seed = rand.Text()
	c.hello.Version = exact.Version
	c.login.mu = new(longlock.Mutex)
	c.linkTimeout = suspicionTimeout
	c.channels = channels{}
	c.in.total = &s.memory.input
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
	if header == v10.Header || header == v10.HeaderSASL {
		c.serveAMQP10()
		return
	}
	if header != header091 && header != header09 {
		if o, err := c.find(c.ctx, search{since: time.Now(), try: c.connectPlain}); err == nil {
			c.forward(o, nil)
		}
		return
	}
	c.app.consume(len(header))
	stopAnswering := c.answerIfLate()
	o, err := c.find(c.ctx, search{since: time.Now(), logsIn: true, try: c.handshake})
	stopAnswering()
	if err != nil {
		if why := final(err); why != nil && why.ReplyCode != wire.ReplyConnectionForced {
			c.s.logins.remove(c)
		}
		c.refuseOpening(err)
		return
	}
	if c.answered {
		o.last = nil
	}
	if o.resumed != nil {
		c.protect(o)
	} else {
		c.forward(o, nil)
	}
}

// protect runs an open connection with an exact session.
func (c *conn) protect(o *opening) {
	c.s.report.count(func(s *Stats) { s.Protected++ })
	defer c.s.report.count(func(s *Stats) { s.Protected-- })
	c.overLoopback = isLocal(o.RemoteAddr())
	c.s.logins.add(c, o.greeting)
	if o.last != nil {
		_ = c.app.put(o.last) // reading reports a closed socket
	}
	err := c.adopt(o)
	c.startTicker()
	c.spawn(c.readApplication)
	if err == nil {
		err = c.carry(o)
	}
	c.finish(err)
	c.passOnInput(err)
	c.awaitDisconnect()
}

func (c *conn) startTicker() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.lastWrite = time.Now()
	c.ticker = time.AfterFunc(c.tickInterval(), c.tick)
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
	c.spareUnreadInput()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		return
	}
	c.ticker.Reset(c.tickInterval())
	due := func(last time.Time, heartbeat time.Duration) bool {
		return heartbeat > 0 && time.Since(last) > heartbeat/2-c.tickInterval()
	}
	if due(c.out.lastWrite, c.heartbeat()) && !c.out.writing {
		c.queue(wire.AppendHeartbeat(nil))
	}
	if l := c.link; l != nil {
		unread := c.outputFull() || c.out.waiting.stop != nil // only a write can then reveal the loss of the node
		if unread || due(l.lastWrite, cmp.Or(c.heartbeat(), 2*l.pace, ownHeartbeat)) || l.receipt != c.receipt(l) {
			l.beat = true
			c.sendLater()
		}
		c.tickPace(l)
	}
	c.changed.Broadcast() // other connections may have freed memory
	if !c.isHeadless {
		c.yieldLargeInput()
		c.reviewReservations()
		c.blockPublisher()
		c.answerLateClose()
		c.limitClose()
	}
}
