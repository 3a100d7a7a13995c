package sidecar

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/internal/panics"
)

// conn drives one session: it passes it the events of an application and a link, and carries out its actions. One
// goroutine finds nodes and reads them, and another reads the application. Each writes to the other side itself, so a
// request passes no further goroutine.
type conn struct {
	s      *Sidecar
	ctx    context.Context // ends when the session is over
	cancel context.CancelFunc
	login  *login
	opened atomic.Pointer[exact.Opened] // the last node's description of a tunnel

	// These belong to the goroutine that reads the nodes.
	memos       memos
	linkTimeout time.Duration // the silence after which a link is suspected
	progress    uint64        // counts the marks that have had output or have stored input
	waited      time.Duration // for a free channel, by the earlier rescues of its publishes
	unanswered  []*link       // those whose hello may have taken the session

	mu          sync.Mutex // never held during I/O
	changed     sync.Cond
	session     *state.Session
	app         *application // nil once it has gone, and for the sidecar's own sessions
	tunnel      *carrier     // nil unless app is the pipe of a tunnel
	link        *link        // nil during an outage
	generation  generation   // only the goroutine that reads the nodes changes it
	ticker      *time.Timer  // nil while nothing needs ticks
	interrupted bool         // the report counts the connection as part of a failover
}

func newConn(s *Sidecar, l *login, session *state.Session) *conn {
	c := &conn{s: s, login: l, session: session, app: l.app, linkTimeout: suspicionTimeout}
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.changed.L = &c.mu
	context.AfterFunc(c.ctx, c.abort)
	return c
}

// newApplicationConn returns the connection of an application that has yet to log in.
func newApplicationConn(a *application) *conn {
	return newConn(a.s, newLogin(a), state.New(&a.s.shared, rand.Text(), rand.Text()))
}

// ownConn returns a connection of the sidecar itself, with a name for the listings.
func (c *conn) ownConn(l *login, name string, rescues bool) *conn {
	own := l.copy()
	own.tunnel = c.login.tunnel // publishes keep their protocol and the size of their frames
	own.tuning = c.login.tuning
	own.rename(name)
	return newConn(c.s, own, state.NewOwn(&c.s.shared, rand.Text(), rand.Text(), own.peer(), rescues))
}

// spawn runs f in a goroutine, which must end when the connection's sockets are closed.
func (c *conn) spawn(f func()) {
	go func() {
		defer panics.Recover(c.s.o.Logger, panics.Connection, c.abort)
		f()
	}()
}

// pass is step for a caller that does not hold c.mu.
func (c *conn) pass(e state.Event) state.Actions {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.step(e)
}

// step passes an event to the session, and carries out the actions. c.mu is held.
func (c *conn) step(e state.Event) state.Actions {
	a := c.session.Step(e, time.Now())
	c.act(&a)
	return a
}

// act carries out all actions but WriteNow, without waiting. c.mu is held.
func (c *conn) act(a *state.Actions) {
	for _, r := range a.Reports {
		c.s.reportOn(c, r)
	}
	if a.Freed > 0 {
		c.free(a.Freed)
	}
	if a.Secret != nil {
		c.login.secret.Store(new(a.Secret))
	}
	if a.Do&^state.WriteNow != 0 {
		c.actOnSockets(a)
		c.actOnOthers(a.Do)
	}
	if c.session.Phase() >= state.Orphaned {
		c.tunnel.endQueries()
		if c.session.Status().Over() {
			c.cancel()
		}
	}
	c.changed.Broadcast()
}

func (c *conn) actOnSockets(a *state.Actions) {
	if a.Do&state.BreakLink != 0 {
		c.breakLink(errApplicationGone)
	}
	if a.Do&state.Send != 0 {
		c.sendLater()
	}
	app, output := c.app, a.Frames
	if app == nil {
		return
	}
	if a.Do&state.Write != 0 {
		c.spawn(func() { app.write(c, output) })
	}
	if a.Do&state.Linger != 0 {
		app.linger()
	}
	if a.Do&state.Disconnect != 0 {
		c.spawn(func() { _ = app.Close() })
	}
}

func (c *conn) actOnOthers(do state.Action) {
	if do&state.Noticed != 0 {
		c.endInterruption("")
	}
	if do&state.Served != 0 && c.link != nil {
		c.endInterruption(c.link.node.address)
	}
	if do&state.Keep != 0 {
		c.s.keepClosed(c)
	}
	if do&state.Forgotten != 0 {
		c.s.forgotten.Store(c.login.vhost, true)
	}
	if do&state.CloseWorkers != 0 {
		c.s.closeWorkersLater(c)
	}
}

// free ends a reservation for large deliveries, or leaves that to the front end that has them now. c.mu is held.
func (c *conn) free(reserved int64) {
	if c.tunnel != nil {
		c.tunnel.front.Keep(reserved)
	} else {
		c.s.large.release(reserved)
	}
}

func (c *conn) status() state.Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.session.Status()
}

// await returns once done reports true, which is called with c.mu held.
func (c *conn) await(done func(state.Status) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !done(c.session.Status()) {
		c.changed.Wait()
	}
}

// stop implements role.
func (c *conn) stop() { c.pass(state.Stop{}) }

// abort closes both sockets, frees the buffers, and reports the publishes that are left in them.
func (c *conn) abort() {
	c.cancel()
	c.pass(state.Abort{Stopped: c.s.ctx.Err() != nil})
}

// abortUnlessKept ends a connection whose application is no longer served, unless a watch or a rescue has its input.
func (c *conn) abortUnlessKept() {
	if x := c.status(); !x.Reopened && x.Phase != state.LockedOut {
		c.abort()
	}
}

// protect runs an open connection with an exact session, until its application has gone.
func (c *conn) protect(a *application, o *opening) {
	c.s.report.count(func(s *Stats) { s.Protected++ })
	defer c.s.report.count(func(s *Stats) { s.Protected-- })
	c.login.complete(o)
	c.s.logins.add(c.login, o)
	if o.last != nil {
		_ = a.put(o.last) // reading reports a closed socket
	}
	peer := c.login.peer()
	if c.tunnel != nil {
		peer.Stalled = c.tunnel.front.Stalled
	}
	c.pass(state.Opened{Peer: peer})
	c.run(o, func() { c.spawn(func() { a.read(c) }) })
	c.await(func(x state.Status) bool { return x.Application == state.Gone && !x.Writing })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.app = nil // a session that is kept must not hold their buffers
	c.tunnel = nil
}

// run carries the session from one link to the next until it ends, and then takes care of its input. adopted may be nil.
// It is called once the first link has the session.
func (c *conn) run(o *opening, adopted func()) error {
	c.startTicker()
	err := c.adopt(o)
	if adopted != nil {
		adopted()
	}
	if err == nil {
		err = c.carry(o)
	} else {
		err = c.cannotResume(nil, err)
	}
	c.finish(err)
	return err
}

// finish tells the session that it has ended with err, and rescues its publishes if that is possible.
func (c *conn) finish(err error) {
	why := frames.Final(err)
	if why == nil && !errors.Is(err, state.ErrClosed) {
		c.abort()
		return
	}
	c.memos.keepOnlyConnection()
	c.mu.Lock()
	if why != nil && namesChannelLimit(why) && c.session.Repeating() {
		why.Rescues = true
	}
	c.step(state.Finished{Err: err})
	c.mu.Unlock()
	if why != nil && why.Rescues {
		c.await(func(x state.Status) bool { return x.Input == state.Closed })
		rescue{c}.start(why)
	}
}

func (c *conn) startTicker() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ticker == nil {
		c.ticker = time.AfterFunc(c.session.Peer().TickInterval(), c.tick)
	}
}

func (c *conn) tick() {
	defer panics.Recover(c.s.o.Logger, panics.Connection, c.abort)
	if c.status().Application == state.Gone { // the sidecar may not list it
		c.leaveOlder(c.s.newestGeneration(c.login.vhost))
	}
	c.spareUnreadInput()
	c.mu.Lock()
	defer c.mu.Unlock()
	if x := c.session.Status(); x.Phase >= state.LockedOut && x.Application == state.Gone {
		c.ticker = nil
		return
	}
	c.ticker.Reset(c.session.Peer().TickInterval())
	c.step(state.Tick{})
	if l := c.link; l != nil {
		l.tick(c)
	}
}

// spareUnreadInput ends the writes to an application that has closed its socket during an outage.
func (c *conn) spareUnreadInput() {
	var nc net.Conn
	c.mu.Lock()
	if x := c.session.Status(); c.login.local && x.Input.Stopped() && !x.Outage.IsZero() && x.Application < state.Unwritable {
		nc = c.app.Conn
	}
	c.mu.Unlock()
	if nc != nil && c.s.closedSockets.hasPeerOf(nc) {
		c.pass(state.HalfClosed{})
	}
}
