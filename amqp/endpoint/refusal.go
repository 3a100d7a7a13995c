package endpoint

import (
	"cmp"
	"context"

	"github.com/understudy-mq/understudy/session"
)

// This file turns a close that comes during the handshake into a refusal of the attach.

// refuseAttach makes the running or next attach fail. It returns false if the connection has its
// session already.
func (c *Conn) refuseAttach(why *session.Error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session != nil {
		return false
	}
	c.refusal = cmp.Or(c.refusal, why)
	if c.cancelAttach != nil {
		c.cancelAttach()
	}
	return true
}

func (c *Conn) attachUnlessRefused(a session.Attach, e session.Endpoint) (Session, error) {
	ctx, cancel := context.WithDeadline(context.Background(), c.due)
	defer cancel()
	if why := c.watchRefusal(cancel); why != nil {
		return nil, why
	}
	s, err := c.attachTo(ctx, a, e)
	if why := c.watchRefusal(nil); why != nil && err != nil {
		return nil, why
	}
	return s, err
}

// watchRefusal returns the refusal so far, and makes a later one call cancel, which may be nil.
func (c *Conn) watchRefusal(cancel context.CancelFunc) *session.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancelAttach = cancel
	return c.refusal
}

// closeIfRefused closes a connection whose attach has succeeded although it was refused meanwhile.
// Without that, the client would stay connected to a fenced site. The close follows the protocol's
// reply to the open.
func (c *Conn) closeIfRefused() {
	if why := c.watchRefusal(nil); why != nil {
		c.Call(func() { c.Closed(why) })
	}
}
