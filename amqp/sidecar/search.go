package sidecar

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/internal/task"
)

// outageWarning is the wait after which the log says why no node serves.
const outageWarning = 5 * time.Second

// search is a connection's search for a node.
type search struct {
	since  time.Time // the start of the outage
	logsIn bool
	try    func(context.Context, *node) (*opening, error)

	refusal     *closure
	first, last time.Time // of the refusals
}

// find tries nodes until one accepts the connection, decide gives up, or ctx ends.
func (c *conn) find(ctx context.Context, x search) (*opening, error) {
	c.s.report.count(func(s *Stats) { s.Waiting++ })
	defer c.s.report.count(func(s *Stats) { s.Waiting-- })
	for checked := time.Now(); ctx.Err() == nil; {
		if err := c.applyVerdict(&x); err != nil {
			return nil, err
		}
		if time.Since(checked) >= time.Second {
			checked = time.Now()
			if !c.keepWaiting(&x) {
				break
			}
		}
		if time.Since(x.last) < min(refusalPause+x.last.Sub(x.first), time.Minute) {
			task.Sleep(ctx, retryPause)
		} else if n := c.s.nodes.choose(ctx, c.wish(), x.logsIn); n != nil {
			if o, err := c.tryNode(ctx, &x, n); o != nil || err != nil {
				return o, err
			}
		}
	}
	return nil, errApplicationGone
}

// tryNode returns neither an opening nor an error if the search continues.
func (c *conn) tryNode(ctx context.Context, x *search, n *node) (*opening, error) {
	nodes := c.s.nodes
	o, err := x.try(ctx, n)
	_, refused := errors.AsType[*closure](err)
	switch {
	case err == nil:
		nodes.served(o.link, c.wish().vhost)
		return o, nil
	case errors.Is(err, errLooksLocal):
		c.s.report.warn("refused an application", err.Error())
		return nil, closeWith(wire.ReplyAccessRefused, "%v", err)
	case errors.Is(err, errApplicationGone) || ctx.Err() != nil:
		return nil, errApplicationGone
	case final(err) != nil:
		x.last = time.Now()
		if x.refusal == nil {
			x.first = x.last
		}
		x.refusal = final(err)
	case errors.Is(err, errOutdated):
	case refused:
		nodes.refused(n, c.wish().vhost, err)
	default:
		nodes.failed(n, err)
	}
	return nil, nil
}

func (c *conn) wish() wish {
	c.login.mu.Lock()
	defer c.login.mu.Unlock()
	return wish{c.generation.deployment, c.login.vhost}
}

// applyVerdict applies the verdict on a search, and returns an error if the search ends.
func (c *conn) applyVerdict(x *search) error {
	s := situation{
		opening: c.isOpening(), replaced: c.s.nodes.replaces(c.generation.deployment),
		refusedFor: x.last.Sub(x.first), waited: time.Since(x.since), outageTimeout: c.s.o.OutageTimeout,
	}
	if x.refusal != nil {
		s.refusal = max(x.refusal.ReplyCode, 1)
		s.atLimit = x.refusal.namesConnectionLimit()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.hasInput = (c.isHeadless && c.watched == nil) || c.in.full || c.hasUnreplicated()
	s.linkOpen = c.link != nil && c.link.broken == nil && s.waited < c.directTimeout()
	v := decide(s)
	if v == keepTrying || (v == deliverOnly && !c.listens()) {
		return nil
	}
	why := x.refusal
	if why == nil && s.replaced {
		why = closeWith(wire.ReplyConnectionForced, "another deployment has replaced the connection's, as after a restore")
	} else if why == nil {
		why = closeWith(wire.ReplyConnectionForced, "no node has served for %v: %s", s.outageTimeout, c.s.nodes.problems())
	}
	if v == giveUp {
		return why
	}
	c.dismiss(c.reportLost(reasonOf(why)).frame())
	return nil
}

// namesConnectionLimit reports whether a refusal ends when another connection of the user or the vhost closes.
func (x *closure) namesConnectionLimit() bool {
	return x.ReplyCode == wire.ReplyNotAllowed && strings.Contains(x.ReplyText, "connection limit (")
}

// directTimeout returns the silence after which a direct connection ends: two heartbeats, or else TCP's keepalive.
func (c *conn) directTimeout() time.Duration {
	if c.heartbeat() == 0 {
		return 150 * time.Second
	}
	return 2 * c.heartbeat()
}

func (c *conn) isOpening() bool { return !c.hello.Resumes && !c.isHeadless }

// keepWaiting is called periodically during an outage. It reports false if an application has given up
// opening its connection.
func (c *conn) keepWaiting(x *search) bool {
	if time.Since(x.since) >= outageWarning {
		reason := c.s.nodes.problems()
		if x.refusal != nil {
			reason = x.refusal.Error()
		}
		c.s.report.warn("connections are waiting for a node", reason)
	}
	if !c.isOpening() {
		return true
	}
	c.login.mu.Lock()
	defer c.login.mu.Unlock()
	if d := c.login.dialog; d != nil {
		return d.isWaiting()
	}
	if c.login.tunnel != nil || len(c.app.unread()) > handshakeFrameBytes { // a tunnel's pipe has no timeout
		return true
	}
	err := c.app.fill(time.Millisecond)
	return err == nil || isTimeout(err)
}
