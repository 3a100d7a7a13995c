package sidecar

import (
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// dismissTimeout is the time that an application has to answer a close before its session ends.
const dismissTimeout = 2 * time.Second

const (
	// releaseTimeout is how long the deliveries of an application that has gone wait for its last input to be stored.
	releaseTimeout = 5 * time.Second
	// waitingConnectionsMax limits the connections whose applications have gone, and whose input a node withholds.
	waitingConnectionsMax = 1024
	// keptSession is how long a cluster keeps the progress of a session without a connection.
	keptSession = time.Hour
)

// errClosed says that the session has ended in order.
var errClosed = errors.New("the session has ended")

// ending is the state of a connection's close. Whoever begins it, the node first gets all input, and then
// connection.close.
type ending struct {
	closeFrame  []byte // for the node; set when the input has ended
	inputEnded  time.Time
	closeSent   bool
	forwarded   bool      // the connection is open, and not protected
	hasFrontEnd bool      // other connections carry its sessions
	finished    bool      // the session has ended
	parting     bool      // Sidecar.parting counts the connection
	released    bool      // its input waits without its deliveries
	stopping    bool      // Shutdown was called
	wantsOk     bool      // the application has sent connection.close
	dismissed   time.Time // when the application's last frame was queued
	left        time.Time // when the application disconnected

	copiedElsewhere bool // another deployment has got the publishes that were not stored

	lost     *closure // for the application, once the node has read the input before lostFrom
	lostFrom uint64
	counted  atomic.Bool // Stats.Lost includes the connection
}

// endInput makes the session end after the input so far. c.mu is held.
func (c *conn) endInput(closeFrame []byte) {
	if c.closeFrame == nil {
		c.closeFrame = closeFrame
		c.inputEnded = time.Now()
		c.sendLater()
		c.changed.Broadcast()
	}
}

// dismiss queues the application's last frame. Its input is still delivered until it answers. c.mu is held.
func (c *conn) dismiss(last []byte) {
	if !c.dismissed.IsZero() {
		return
	}
	if c.out.blocked || c.out.blockedHere { // aio-pika never recovers from the close of a blocked connection
		c.queue(wire.AppendMethod(nil, 0, &wire.ConnectionUnblocked{}))
	}
	c.queue(last)
	c.dismissed = time.Now()
	c.sendLater() // ends the credit
	c.changed.Broadcast()
}

// stop begins the close for Shutdown.
func (c *conn) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopping = true
	switch {
	case c.forwarded: // the node must still get the input that the application has written
		_ = c.app.SetReadDeadline(time.Now().Add(retryPause))
	case c.hasFrontEnd: // the stop of those connections closes it
	case c.ticker == nil: // the connection is not open
		c.spawn(c.abort)
	case !c.wantsOk:
		c.dismiss(closeWith(wire.ReplyConnectionForced, "stopping").frame())
	}
}

// badInput reports an error of the application, and returns the close for it.
func (c *conn) badInput(code uint16, problem string) *closure {
	c.s.report.count(func(s *Stats) { s.Refused++ })
	c.s.report.warn("closing a connection after an error of its application", problem, "application", c.app.RemoteAddr().String())
	return closeWith(code, "%s", problem)
}

// reportLost reports a failover that the application will notice, and returns the close for it.
func (c *conn) reportLost(reason string) *closure {
	if !c.counted.Swap(true) {
		c.s.report.lose(reason, c.login.vhost)
	}
	c.endInterruption("")
	return closeWith(wire.ReplyConnectionForced, "cannot resume: %s", reason)
}

// recoverInput closes the connection once its lost publishes are resent. The application's next publishes then
// follow them. c.mu is held.
func (c *conn) recoverInput(reason string) {
	if !c.hello.Recovering && c.listens() {
		c.lost = c.reportLost(reason)
		c.lostFrom = c.in.end
	}
	c.hello.Recovering = true
}

// noteDivergence handles a node's notice that it has refused resent input. c.mu is held.
func (c *conn) noteDivergence(reason string) {
	c.s.report.warn("a node has refused a resent request", reason, "vhost", c.login.vhost)
	c.recoverInput(reason)
}

// cannotResume returns the end of a connection that was interrupted by cause, and then refused with err.
func (c *conn) cannotResume(cause, err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var code uint16
	if refusal := final(err); refusal != nil {
		code = refusal.ReplyCode
	}
	// After keptSession, a missing session may have expired at a standby that never had its last input.
	completed := c.closeSent && c.isApplied(c.mark.Stored) && !overdue(c.outage, keptSession)
	switch {
	case c.ctx.Err() != nil:
		return err
	case code == wire.ReplyNotFound && completed:
		return errClosed // only the reply to the close was lost
	case c.watched != nil:
		return err
	}
	reason := reasonOf(err)
	if _, explained := errors.AsType[*closure](cause); explained {
		reason += ", after " + cause.Error()
	}
	why := c.reportLost(reason)
	why.rescues = code != wire.ReplyAccessRefused && code != wire.ReplyNotAllowed // a new session would be refused too
	return why
}

func reasonOf(err error) string {
	if _, reason, own := strings.Cut(err.Error(), " - sidecar: "); own {
		return reason
	}
	return err.Error()
}

// finish tells the application how the session has ended, and waits for the end of its input.
func (c *conn) finish(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	why := final(err)
	if why != nil {
		c.dismiss(why.frame())
	} else if errors.Is(err, errClosed) && c.lost != nil {
		c.dismiss(c.lost.frame())
	} else if errors.Is(err, errClosed) {
		c.dismiss(closeOk())
	}
	c.finished = true
	c.endQueries()
	c.setParting(false)
	c.releaseLargeInput()
	c.changed.Broadcast()
	for why != nil && why.rescues && c.closeFrame == nil && !c.over {
		c.changed.Wait()
	}
	c.endInput([]byte{})
}

// setParting records whether the session still delivers the input of an application that has gone. c.mu is held.
func (c *conn) setParting(parting bool) {
	if parting && !c.parting {
		c.s.parting.Add(1)
	} else if !parting && c.parting {
		c.s.parting.Add(-1)
	}
	c.parting = parting
}

func (c *conn) awaitDisconnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.over && c.ctx.Err() == nil && c.left.IsZero() {
		c.changed.Wait()
	}
}

func overdue(since time.Time, limit time.Duration) bool {
	return !since.IsZero() && time.Since(since) >= limit
}

// limitClose keeps an application or a node that does not answer from delaying a close. c.mu is held.
func (c *conn) limitClose() {
	// The application's answer is behind the input that the sidecar has not read yet.
	unread := !c.finished && (c.in.full || time.Since(c.in.freed) < dismissTimeout)
	if overdue(c.dismissed, dismissTimeout) && !unread {
		c.endInput(closeWith(wire.ReplyConnectionForced, "the application does not answer a close").frame())
	}
	timeout := closeTimeout
	if c.stopping {
		timeout = dismissTimeout
	}
	stuck := c.out.writing && overdue(c.out.lastWrite, timeout) && overdue(c.inputEnded, timeout)
	// Nothing more is accepted, so only a failed write tells an application that never reads.
	told := !c.out.writing && overdue(c.dismissed, dismissTimeout)
	if c.closeFrame != nil && (stuck || told || overdue(c.dismissed, timeout)) {
		c.spawn(func() { _ = c.app.Close() })
	}
	gone := overdue(c.left, releaseTimeout) || overdue(c.out.failed, releaseTimeout)
	withheld := c.link != nil && c.outage.IsZero() && overdue(c.progressed, releaseTimeout) && c.mark.Stored < c.in.end
	if gone && withheld && !c.released {
		c.release()
	}
}

// release frees the deliveries of an application that has gone while a node withholds its input, as during an alarm.
// Other workers may need them to end that alarm. c.mu is held.
func (c *conn) release() {
	confirmed := c.mark.Stored < c.promised // only the sidecar has these publishes
	if confirmed && !c.leased {
		return
	}
	c.released = true
	c.setParting(false)
	crowded := c.s.released.Add(1) > waitingConnectionsMax || c.s.memory.full()
	switch {
	case crowded && !confirmed:
		c.spawn(c.abort)
	case c.leased: // the receipt must pass the withheld input
		c.breakLink(errors.New("the application has disconnected"))
	default:
		why := closeWith(wire.ReplyConnectionForced, "the application has disconnected")
		why.rescues = true
		c.breakLink(why)
	}
}

// abort closes both sockets, frees the buffers, and reports the publishes that are left in them.
func (c *conn) abort() {
	c.cancel()
	_ = c.app.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		return
	}
	c.over = true
	c.endQueries()
	c.setParting(false)
	if c.ticker != nil {
		c.ticker.Stop()
	}
	if c.consumes {
		c.s.memory.consumers.Add(-1)
	}
	if c.released {
		c.s.released.Add(-1)
	}
	c.reportLeftInput()
	if c.hasUnreplicated() {
		c.s.results.dropped.Add(1)
		if c.s.results.undecided.Load() > 0 { // workers are waiting for these publishes
			c.noteLostResults()
		}
	}
	c.in.dropBefore(c.in.end)
	c.in.published = 0
	c.followResults()
	c.releaseLargeInput()
	c.changed.Broadcast()
}

func (c *conn) reportLeftInput() {
	unstored := c.countPublishes(c.mark.Stored)
	reason := "no node has stored them before their connection ended"
	if c.s.ctx.Err() != nil {
		reason = "no node has stored them before the sidecar stopped"
		c.s.unreplicated.Add(c.countPublishes(c.mark.Replicated) - unstored)
	}
	if unstored > 0 && !c.copiedElsewhere {
		c.s.report.discard(unstored, reason, c.login.vhost)
	}
}
