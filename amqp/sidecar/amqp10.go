package sidecar

import (
	"bytes"
	"context"
	"errors"
	"net"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/tunnel"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	v10 "github.com/understudy-mq/understudy/amqp/v10"
	"github.com/understudy-mq/understudy/internal/longlock"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// This file runs the broker's own front end of AMQP 1.0 for an application. Each of its sessions is the application of
// another connection of the sidecar, which carries it through a tunnel.

// reconnectGrace is the wait before a second try with a container id that is in use, as at a node.
const reconnectGrace = 250 * time.Millisecond

// frontEnd is the state of an AMQP 1.0 application's connection.
type frontEnd struct {
	outer   *conn
	app     *tunnel.Application
	own     *conn // carries the connection's own session
	session *tunnel.Session
	refusal error // of that session
	conn    *endpoint.Conn
}

// serveAMQP10 runs the connection of an application that has sent the header of AMQP 1.0.
func (c *conn) serveAMQP10() {
	d := newDialog(&c.app)
	m := c.s.memory
	budget := tunnel.Memory{Input: &m.input, Output: &m.output, Share: m.share, Release: m.largeOutput.Release}
	x := &frontEnd{outer: c, app: tunnel.NewApplication(c.app.Conn, budget)}
	defer x.app.End()
	var o *opening
	x.own, x.session, o, x.refusal = x.open(nil, func(inner *conn) { inner.login.dialog = d })
	why := final(x.refusal)
	switch {
	case x.refusal == nil && o.resumed == nil:
		c.forwardAfter(d, o.unprotected)
	case x.refusal == nil:
		x.run(d)
	case why == nil: // the application has gone
	case why.ReplyCode == wire.ReplyNotImplemented || why.ReplyCode == wire.ReplyFrameError || why.ReplyCode == wire.ReplySyntaxError:
		c.forwardAfter(d, reasonOf(why))
	case d.openAt > 0:
		x.run(d)
	case d.withSASL:
		d.refuseLogin(why)
	case why.ReplyCode == wire.ReplyAccessRefused:
		c.forwardAfter(d, "it has no login")
	}
}

// open opens a tunnel. Its connection keeps running only if the opening has an exact session, and precedes unwanted.
func (x *frontEnd) open(unwanted <-chan struct{}, prepare func(*conn)) (*conn, *tunnel.Session, *opening, error) {
	s := x.outer.s
	carried, pipe := x.app.NewSession()
	c := newConn(s, pipe)
	c.front = x.app
	prepare(c)
	var o *opening
	var err error
	opened := make(chan struct{})
	started := s.run(c, func() {
		func() {
			defer close(opened)
			err = errApplicationGone // in case of a panic
			o, err = c.openTunnel()
		}()
		if err == nil && o.resumed != nil {
			c.protect(o)
		}
	})
	if !started {
		return nil, nil, nil, closeWith(wire.ReplyConnectionForced, "stopping")
	}
	select {
	case <-opened:
		return c, carried, o, err
	case <-unwanted:
		c.abort()
		return nil, nil, nil, errApplicationGone
	}
}

func (c *conn) openTunnel() (*opening, error) {
	o, err := c.find(c.ctx, search{since: time.Now(), logsIn: true, try: c.handshake})
	if why := final(err); why != nil && why.ReplyCode == wire.ReplyPreconditionFailed && task.Sleep(c.ctx, reconnectGrace) {
		o, err = c.find(c.ctx, search{since: time.Now(), logsIn: true, try: c.handshake})
	}
	if err == nil && o.resumed == nil {
		o.close()
	}
	c.login.dialog = nil
	return o, err
}

// run serves the application from its open frame on.
func (x *frontEnd) run(d *dialog) {
	c := x.outer
	c.mu.Lock()
	c.hasFrontEnd = true
	c.mu.Unlock()
	_ = c.app.SetDeadline(time.Time{}) // the front end's reads report a closed socket
	unread := bytes.Clone(c.app.unread()[d.openAt:])
	c.app.release()
	x.conn = endpoint.NewConn(c.app.Conn, time.Now(), x.options(), func(conn *endpoint.Conn, o *endpoint.Options) endpoint.Protocol {
		return v10.Continue(conn, o, unread)
	})
	x.app.ReadAhead = func() func() { return x.conn.ReadAhead(&c.s.memory.input, c.s.memory.window) }
	x.app.Close = x.close
	x.conn.Serve(func() {})
}

func (x *frontEnd) close(why *session.Error) {
	if tunnel.IsBlameless(why) {
		x.conn.BeginParting(why)
	} else {
		x.conn.Closed(why)
	}
}

// options returns the settings of the node that has opened the session, so that the application sees the same.
func (x *frontEnd) options() *endpoint.Options {
	node := &exact.Opened{User: "unknown"}
	if x.refusal == nil {
		node = x.own.opened.Load()
	}
	o := &endpoint.Options{
		Authenticate:    func(string, string, net.Addr) (string, error) { return node.User, nil }, // a node has checked the login
		Attach:          x.attach,
		Flow:            &x.app.Flow,
		Tuning:          endpoint.Tuning{FrameMax: node.FrameMax, Heartbeat: time.Duration(node.HeartbeatSeconds) * time.Second},
		ReceivedTime:    node.ReceivedTime,
		MaxMessageBytes: node.MessageBytesMax,
		Product:         node.Product,
		Version:         node.Version,
		Platform:        node.Platform,
		ClusterName:     func() string { return node.Cluster },
		Logger:          x.outer.s.o.Logger,
	}
	if x.refusal == nil {
		o.Refresh = func(_ string, _ *auth.Lease, secret string, _ net.Addr) error { return x.app.Refresh(secret) }
		o.Look = x.session.Look()
		o.API = x.session.CallAPI
	}
	o.EnsureDefaults()
	return o
}

// attach implements endpoint.Options.Attach.
func (x *frontEnd) attach(_ context.Context, a session.Attach, e session.Endpoint) (endpoint.Session, error) {
	c, s, err := x.own, x.session, x.refusal
	if a.Part != nil {
		c, s, err = x.openPart(a)
	} else {
		e = parting{e, x}
	}
	if why := final(err); why != nil {
		return nil, tunnel.ErrorOf(&why.ConnectionClose)
	}
	if err == nil {
		err = s.Attach(carrier{c}, e)
	}
	if err != nil {
		return nil, err // a nil session would be a non-nil interface
	}
	return s, nil
}

// openPart opens the session of a link that outlives its connection.
func (x *frontEnd) openPart(a session.Attach) (*conn, *tunnel.Session, error) {
	defer x.app.ReadAhead()()
	c, s, o, err := x.open(x.session.Done(), func(part *conn) {
		x.own.mu.Lock()
		defer x.own.mu.Unlock()
		part.login = x.own.login
		part.login.mu = new(longlock.Mutex)
		part.secret = x.own.secret
		part.ticket = x.own.ticket
		part.login.tunnel = &exact.Tunnel{
			Version: exact.TunnelVersion, Container: a.ClientID, Part: a.Part.Key, Expiry: a.Part.Expiry, Parent: a.Client.Parent,
		}
	})
	if errors.Is(err, errApplicationGone) {
		x.session.GiveUp()
	}
	if err == nil && o.resumed == nil {
		err = closeWith(wire.ReplyConnectionForced, "a link cannot be kept at present: %s", o.unprotected)
	}
	return c, s, err
}

// parting is the endpoint of a connection's own session.
type parting struct {
	session.Endpoint
	of *frontEnd
}

// Closed lets an application finish sending if its connection is closed through no fault of its own. A plain close would
// discard the presettled messages that are under way.
func (p parting) Closed(why *session.Error) {
	if !tunnel.IsBlameless(why) {
		p.Endpoint.Closed(why)
		return
	}
	c := p.of.outer
	c.spawn(func() {
		p.of.conn.Disconnect(c.ctx, endpoint.Disconnection{Why: *why, JobsUntil: time.Now(), ConfirmWait: time.Second})
	})
}

// forwardAfter forwards a connection whose handshake the sidecar has begun to answer.
func (c *conn) forwardAfter(d *dialog, reason string) {
	if o, err := c.find(c.ctx, search{since: time.Now(), try: c.connectPlain}); err == nil {
		o.unprotected = reason
		c.forward(o, d.skipAnswers)
	}
}
