package sidecar

import (
	"errors"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// dismissTimeout is the time that an application has to answer a close before its session ends.
const dismissTimeout = 2 * time.Second

// errClosed says that the session has ended in order.
var errClosed = errors.New("the session has ended")

// ending is the state of a connection's close. Whoever begins it, the node first gets all input, and then
// connection.close.
type ending struct {
	closeFrame []byte // for the node; set when the input has ended
	closeSent  bool
	finished   bool      // the session has ended
	stopping   bool      // Shutdown was called
	wantsOk    bool      // the application has sent connection.close
	dismissed  time.Time // when the application's last frame was queued
	left       time.Time // when the application disconnected

	lost     *closure // for the application, once the node has read the input before lostFrom
	lostFrom uint64
}

// endInput makes the session end after the input so far. c.mu is held.
func (c *conn) endInput(closeFrame []byte) {
	if c.closeFrame == nil {
		c.closeFrame = closeFrame
		c.sendLater()
		c.changed.Broadcast()
	}
}

// dismiss queues the application's last frame. Its input is still delivered until it answers. c.mu is held.
func (c *conn) dismiss(last []byte) {
	if !c.dismissed.IsZero() {
		return
	}
	if c.out.blocked { // aio-pika never recovers from the close of a blocked connection
		c.queue(wire.AppendMethod(nil, 0, &wire.ConnectionUnblocked{}))
	}
	c.queue(last)
	c.dismissed = time.Now()
}

// stop begins the close for Shutdown.
func (c *conn) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopping = true
	switch {
	case c.ticker == nil: // the connection is not open, or not protected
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
	c.s.report.count(func(s *Stats) { s.Lost++ })
	c.s.report.warn("closing a connection that cannot be resumed exactly", reason, "vhost", c.login.vhost)
	return closeWith(wire.ReplyConnectionForced, "cannot resume: %s", reason)
}

// recoverInput closes the connection once its lost publishes are resent. The application's next publishes then
// follow them. c.mu is held.
func (c *conn) recoverInput(reason string) {
	if !c.hello.Recovering && !c.isHeadless {
		c.hello.Recovering = true
		c.lost = c.reportLost(reason)
		c.lostFrom = c.in.end
	}
}

// cannotResume returns the end of a connection that was interrupted by cause, and then refused with err.
func (c *conn) cannotResume(cause, err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	refusal := final(err)
	switch {
	case c.ctx.Err() != nil:
		return err
	case refusal != nil && refusal.ReplyCode == wire.ReplyNotFound && c.closeSent && max(c.mark.Stored, c.mark.Answered) == c.in.end:
		return errClosed // only the reply to the close was lost
	case c.watched != nil:
		return err
	}
	_, reason, own := strings.Cut(err.Error(), " - sidecar: ")
	if !own {
		reason = err.Error()
	}
	if _, explained := errors.AsType[*closure](cause); explained {
		reason += ", after " + cause.Error()
	}
	return c.reportLost(reason)
}

// finish tells the application how the session has ended, and waits until it has disconnected.
func (c *conn) finish(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if why := final(err); why != nil {
		c.dismiss(why.frame())
	} else if errors.Is(err, errClosed) && c.lost != nil {
		c.dismiss(c.lost.frame())
	} else if errors.Is(err, errClosed) {
		c.dismiss(closeOk())
	}
	c.endInput([]byte{})
	c.finished = true
	for !c.over && c.ctx.Err() == nil && c.left.IsZero() {
		c.changed.Wait()
	}
}

// limitClose keeps an application or a node that does not answer from delaying a close. c.mu is held.
func (c *conn) limitClose() {
	overdue := func(since time.Time, limit time.Duration) bool { return !since.IsZero() && time.Since(since) >= limit }
	if overdue(c.dismissed, dismissTimeout) && !c.in.full {
		c.endInput(closeWith(wire.ReplyConnectionForced, "the application does not answer a close").frame())
	}
	switch {
	case c.finished && (overdue(c.dismissed, closeTimeout) || c.stopping):
		c.spawn(c.abort)
	case c.mark.Stored < c.promised: // only the sidecar has these publishes, which may be confirmed
	case c.link != nil && (overdue(c.left, closeTimeout) || overdue(c.out.failed, closeTimeout)) && overdue(c.progressed, closeTimeout):
		c.s.report.warn("dropping the last input of an application that has disconnected", "the node does not store it, as during an alarm")
		c.spawn(c.abort)
	}
}

// abort closes both sockets, and frees the buffers.
func (c *conn) abort() {
	c.cancel()
	_ = c.app.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.over = true
	if c.ticker != nil {
		c.ticker.Stop()
	}
	c.in.dropBefore(c.in.end)
	c.changed.Broadcast()
}
