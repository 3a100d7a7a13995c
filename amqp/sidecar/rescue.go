package sidecar

import (
	"context"
	"errors"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// declarationWait lets applications reconnect and declare their queues, which another deployment may lack.
	declarationWait = 10 * time.Second
	loginPoll       = 250 * time.Millisecond
)

// rescue sends the publishes of a session that the cluster has lost in a new session.
type rescue struct{ of *conn }

// start rescues the publishes after a refusal, or begins to wait until that is possible.
func (r rescue) start(why *frames.Closure) {
	c := r.of
	switch {
	case !c.status().Unreplicated, c.waited >= state.KeptSession:
		c.pass(state.Unrescued{})
	case namesChannelLimit(why):
		r.postpone("publishes wait for a free channel", why.Error(), r.awaitChannel)
	case why.LockedOut || r.try(c.login):
		r.postpone("publishes wait until their user logs in again", "their session has ended, and its login is refused", r.awaitLogin)
	}
}

func (r rescue) postpone(message, reason string, wait func()) {
	c := r.of
	c.pass(state.LoginRefused{})
	c.s.report.warn(message, reason, "vhost", c.login.vhost)
	c.s.serving.Go(func() {
		defer panics.Recover(c.s.o.Logger, panics.Connection, c.abort)
		wait()
	})
}

// awaitChannel tries again after a pause. The pauses double, because each try can repeat the messages before the refusal.
func (r rescue) awaitChannel() {
	c := r.of
	pause := max(c.waited, limitPause)
	c.waited += pause
	if !task.Sleep(c.ctx, pause) {
		c.abort()
	} else if r.try(c.login) {
		r.awaitLogin()
	}
}

// awaitLogin tries each login of the same user that a node accepts. The publishes of a user that never returns would
// keep all other connections at the memory limit, so those are given up in the end.
func (r rescue) awaitLogin() {
	c := r.of
	refused := c.login
	for began := time.Now(); task.Sleep(c.ctx, loginPoll); {
		if next := c.s.logins.successor(refused); next != nil {
			if !r.try(next) {
				return
			}
			refused = next
		}
		if overdue(began, state.KeptSession) && c.s.shared.Full() {
			c.pass(state.Unrescued{})
			return
		}
	}
	c.abort()
}

// try takes care of the publishes, unless the cluster refuses the login.
func (r rescue) try(l *login) (refused bool) {
	c := r.of
	replaced := c.s.nodes.replaces(c.generation.deployment)
	if replaced {
		task.Sleep(c.ctx, declarationWait)
	}
	x := c.ownConn(l, "sidecar: resending publishes", true)
	x.waited = c.waited
	stop := context.AfterFunc(c.ctx, x.cancel)
	o, err := x.openOwn()
	stop()
	if o == nil {
		x.abort()
		why := frames.Final(err)
		if why != nil && why.ReplyCode == wire.ReplyAccessRefused && !replaced {
			return true
		}
		if c.ctx.Err() != nil {
			c.abort()
		}
		c.pass(state.Unrescued{Replaced: replaced}) // a stranger's refusal says nothing about the session's own deployment
		return false
	}
	moved := r.move(x, o)
	if errors.Is(x.run(o, nil), state.ErrClosed) && moved > 0 {
		c.s.report.warn("resent publishes in a new session, so some may be duplicates", "their own session had ended",
			"vhost", c.login.vhost)
	}
	return false
}

// move moves the publishes to a new connection, and returns their number.
func (r rescue) move(to *conn, o *opening) int {
	c := r.of
	to.mu.Lock()
	defer to.mu.Unlock()
	if to.session.Phase() == state.Ended { // the sidecar has stopped
		c.abort()
		return 0
	}
	moved := c.pass(state.Rescued{
		To: to.session, Promoted: o.generation().follows(c.generation), Elsewhere: o.deployment != c.generation.deployment,
	}).Taken
	to.step(state.Close{Reason: "the publishes are resent"})
	return moved
}

// openOwn opens a connection of the sidecar itself. It returns nil if the broker has no exact session for it.
func (c *conn) openOwn() (*opening, error) {
	o, err := c.find(c.ctx, time.Now(), c.handshake)
	if err == nil && o.resumed == nil {
		o.close()
		return nil, nil
	}
	return o, err
}
