package sidecar

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/internal/task"
)

// outageWarning is the wait after which the log says why no node serves.
const outageWarning = 5 * time.Second

// seeker is a conn or a forwarder that looks for a node.
type seeker interface {
	wish() wish
	// verdictOn completes a situation, and returns the verdict on it. why returns the close for any but keepTrying.
	verdictOn(s situation, why func() *frames.Closure) verdict
	// isWaiting reports false if an application has given up opening its connection.
	isWaiting() bool
}

// search is a search for a node.
type search struct {
	s      *Sidecar
	seeker seeker
	since  time.Time // the start of the outage
	logsIn bool
	try    func(context.Context, *node) (*opening, error)

	refusal     *frames.Closure
	first, last time.Time // of the refusals
}

// run tries nodes until one accepts the connection, decide gives up, or ctx ends.
func (x *search) run(ctx context.Context) (*opening, error) {
	x.s.report.count(func(s *Stats) { s.Waiting++ })
	defer x.s.report.count(func(s *Stats) { s.Waiting-- })
	for checked := time.Now(); ctx.Err() == nil; {
		if err := x.applyVerdict(); err != nil {
			return nil, err
		}
		if time.Since(checked) >= time.Second {
			checked = time.Now()
			x.warn()
			if !x.seeker.isWaiting() {
				break
			}
		}
		if time.Since(x.last) < min(refusalPause+x.last.Sub(x.first), time.Minute) {
			task.Sleep(ctx, retryPause)
		} else if n := x.s.nodes.choose(ctx, x.seeker.wish(), x.logsIn); n != nil {
			if o, err := x.tryNode(ctx, n); o != nil || err != nil {
				return o, err
			}
		}
	}
	return nil, errApplicationGone
}

// tryNode returns neither an opening nor an error if the search continues.
func (x *search) tryNode(ctx context.Context, n *node) (*opening, error) {
	nodes := x.s.nodes
	o, err := x.try(ctx, n)
	_, refused := errors.AsType[*frames.Closure](err)
	switch {
	case err == nil:
		nodes.served(o.link, x.seeker.wish().vhost)
		return o, nil
	case errors.Is(err, errLooksLocal):
		x.s.report.warn("refused an application", err.Error())
		return nil, frames.CloseWith(wire.ReplyAccessRefused, "%v", err)
	case errors.Is(err, errApplicationGone) || ctx.Err() != nil:
		return nil, errApplicationGone
	case frames.Final(err) != nil:
		x.last = time.Now()
		if x.refusal == nil {
			x.first = x.last
		}
		x.refusal = frames.Final(err)
	case errors.Is(err, errOutdated):
	case refused:
		nodes.refused(n, x.seeker.wish().vhost, err)
	default:
		nodes.failed(n, err)
	}
	return nil, nil
}

// applyVerdict returns an error if the search ends.
func (x *search) applyVerdict() error {
	s := situation{
		replaced: x.s.nodes.replaces(x.seeker.wish().deployment), refusedFor: x.last.Sub(x.first), waited: time.Since(x.since),
		outageTimeout: x.s.o.OutageTimeout,
	}
	if x.refusal != nil {
		s.refusal = max(x.refusal.ReplyCode, 1)
		s.refusedAgo = time.Since(x.first)
		s.atLimit = namesConnectionLimit(x.refusal)
	}
	why := func() *frames.Closure {
		switch {
		case x.refusal != nil:
			return x.refusal
		case s.replaced:
			return frames.Forced("another deployment has replaced the connection's, as after a restore")
		}
		return frames.Forced("no node has served for %v: %s", s.outageTimeout, x.s.nodes.problems())
	}
	if x.seeker.verdictOn(s, why) == giveUp {
		return why()
	}
	return nil
}

func (x *search) warn() {
	if time.Since(x.since) < outageWarning {
		return
	}
	reason := x.s.nodes.problems()
	if x.refusal != nil {
		reason = x.refusal.Error()
	}
	x.s.report.warn("connections are waiting for a node", reason)
}

// namesConnectionLimit reports whether a refusal ends when another connection of the user or the vhost closes.
func namesConnectionLimit(x *frames.Closure) bool {
	return x.ReplyCode == wire.ReplyNotAllowed && strings.Contains(x.ReplyText, "connection limit (")
}

func namesChannelLimit(x *frames.Closure) bool {
	return x.ReplyCode == wire.ReplyNotAllowed && strings.Contains(x.ReplyText, "number of channels opened for user")
}

// find searches for a node that opens or resumes the connection.
func (c *conn) find(ctx context.Context, since time.Time, try func(context.Context, *node) (*opening, error)) (*opening, error) {
	return (&search{s: c.s, seeker: c, since: since, logsIn: true, try: try}).run(ctx)
}

func (c *conn) wish() wish {
	c.login.mu.Lock()
	defer c.login.mu.Unlock()
	return wish{c.generation.deployment, c.login.vhost}
}

func (c *conn) verdictOn(s situation, why func() *frames.Closure) verdict {
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.session.Status()
	s.opening = x.Opens
	s.hasInput = x.AtRisk || x.Input.Stopped()
	s.linkOpen = c.link != nil && c.link.broken == nil && s.waited < directTimeout(c.session.Peer().Heartbeat)
	v := decide(s)
	if v == deliverOnly && x.Application == state.Listening {
		c.step(state.Abandoned{Reason: frames.Reason(why())})
	}
	if v == deliverOnly && s.refusal == wire.ReplyResourceError { // only the application has needed the memos that are too large
		c.memos.keepOnlyConnection()
	}
	return v
}

func (c *conn) isWaiting() bool { return !c.status().Opens || c.login.isWaiting() }

// directTimeout returns the silence after which a direct connection ends: two heartbeats, or else TCP's keepalive.
func directTimeout(heartbeat time.Duration) time.Duration {
	if heartbeat == 0 {
		return 150 * time.Second
	}
	return 2 * heartbeat
}
