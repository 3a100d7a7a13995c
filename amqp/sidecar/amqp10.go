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
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	v10 "github.com/understudy-mq/understudy/amqp/v10"
	"github.com/understudy-mq/understudy/internal/panics"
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
	outer   *application
	app     *tunnel.Application
	own     *carrier // carries the connection's own session
	session *tunnel.Session
	refusal error // of that session
	conn    *endpoint.Conn

	gathered    int // the memory of its incomplete messages
	interleaved int // the same if they are several, and otherwise 0
	links       int // the memory of its links
}

// serveAMQP10 runs the connection of an application that has sent the header of AMQP 1.0.
func (a *application) serveAMQP10() {
	d := newDialog(a)
	m := &a.s.shared
	budget := tunnel.Memory{Input: &m.Input, Output: &m.Output, Share: m.Share, Release: a.s.large.release}
	x := &frontEnd{outer: a, app: tunnel.NewApplication(a.Conn, budget)}
	defer x.app.End()
	var o *opening
	x.own, x.session, o, x.refusal = x.open(nil, func(l *login) { l.dialog = d })
	why := frames.Final(x.refusal)
	switch {
	case x.refusal == nil && o.resumed == nil:
		forwarder{a}.connect(o.unprotected, d.skipAnswers)
	case x.refusal == nil:
		x.run(d)
	case why == nil: // the application has gone
	case why.ReplyCode == wire.ReplyNotImplemented || why.ReplyCode == wire.ReplyFrameError || why.ReplyCode == wire.ReplySyntaxError:
		forwarder{a}.connect(frames.Reason(why), d.skipAnswers)
	case d.openAt > 0:
		x.run(d)
	case d.withSASL:
		d.refuseLogin(why)
	case why.ReplyCode == wire.ReplyAccessRefused:
		forwarder{a}.connect("it has no login", d.skipAnswers)
	}
}

// open opens a tunnel. Its connection keeps running only if the opening has an exact session, and precedes unwanted.
func (x *frontEnd) open(unwanted <-chan struct{}, prepare func(*login)) (*carrier, *tunnel.Session, *opening, error) {
	s := x.outer.s
	carried, pipe := x.app.NewSession()
	a := newApplication(s, pipe)
	c := newApplicationConn(a)
	own := &carrier{c: c, front: x.app}
	c.tunnel = own
	prepare(c.login)
	var o *opening
	var err error
	opened := make(chan struct{})
	started := s.run(a, c, func() {
		defer c.abortUnlessKept()
		func() {
			defer close(opened)
			err = errApplicationGone // in case of a panic
			o, err = own.open()
		}()
		if err == nil && o.resumed != nil {
			c.protect(a, o)
		}
	})
	if !started {
		c.abort()
		return nil, nil, nil, frames.Forced("stopping")
	}
	select {
	case <-opened:
		return own, carried, o, err
	case <-unwanted:
		c.abort()
		return nil, nil, nil, errApplicationGone
	}
}

func (x *carrier) open() (*opening, error) {
	c := x.c
	o, err := c.find(c.ctx, time.Now(), c.handshake)
	if why := frames.Final(err); why != nil && why.ReplyCode == wire.ReplyPreconditionFailed && task.Sleep(c.ctx, reconnectGrace) {
		o, err = c.find(c.ctx, time.Now(), c.handshake)
	}
	if err == nil && o.resumed == nil {
		o.close()
	}
	c.login.dialog = nil
	return o, err
}

// run serves the application from its open frame on.
func (x *frontEnd) run(d *dialog) {
	a := x.outer
	if !a.s.assign(a, x) {
		return
	}
	_ = a.SetDeadline(time.Time{}) // the front end's reads report a closed socket
	unread := bytes.Clone(a.unread()[d.openAt:])
	a.release()
	x.conn = endpoint.NewConn(a.Conn, time.Now(), x.options(), func(conn *endpoint.Conn, o *endpoint.Options) endpoint.Protocol {
		return v10.Continue(conn, o, unread)
	})
	x.app.ReadAhead = func() func() { return x.conn.ReadAhead(&a.s.shared.Input, a.s.shared.Window) }
	x.app.Close = x.close
	defer x.gather(0, 0)
	defer x.link(0)
	x.conn.Serve(func() {})
}

// gather implements endpoint.Options.Gathered.
func (x *frontEnd) gather(bytes, messages int) {
	x.outer.s.shared.Input.Add(int64(bytes - x.gathered))
	x.gathered = bytes
	if messages < 2 {
		bytes = 0
	}
	if bytes == x.interleaved {
		return
	}
	grows := bytes > x.interleaved
	if !grows && bytes > exact.InterleavedBytes { // one read can complete all messages, and no budget counts the tunnel's buffer
		_ = x.session.Flush() // it never fails
	}
	x.interleaved = bytes
	x.own.c.pass(state.Gathered{Bytes: bytes})
	if grows {
		x.own.c.await(func(status state.Status) bool { return !status.AwaitsTurn })
	}
}

// link implements endpoint.Options.Linked.
func (x *frontEnd) link(bytes int) (fits bool) {
	if !x.outer.s.shared.AddLinks(int64(bytes - x.links)) {
		return false
	}
	x.links = bytes
	return true
}

// stop implements role. The stop of the connections that carry its sessions closes the front end.
func (*frontEnd) stop() {}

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
		node = x.own.Opened()
	}
	o := &endpoint.Options{
		Authenticate:    func(string, string, net.Addr) (string, error) { return node.User, nil }, // a node has checked the login
		Attach:          x.attach,
		Gathered:        x.gather,
		Linked:          x.link,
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
	if why := frames.Final(err); why != nil {
		return nil, tunnel.ErrorOf(&why.ConnectionClose)
	}
	if err == nil {
		err = s.Attach(c, e)
	}
	if err != nil {
		return nil, err // a nil session would be a non-nil interface
	}
	return s, nil
}

// openPart opens the session of a link that outlives its connection.
func (x *frontEnd) openPart(a session.Attach) (*carrier, *tunnel.Session, error) {
	defer x.app.ReadAhead()()
	c, s, o, err := x.open(x.session.Done(), func(part *login) {
		own := x.own.c
		own.await(func(status state.Status) bool { return status.Phase != state.Opening })
		own.mu.Lock()
		defer own.mu.Unlock()
		part.credentials = own.login.credentials
		part.secret.Store(own.login.secret.Load())
		part.ticket = own.login.ticket
		part.tunnel = &exact.Tunnel{
			Version: exact.TunnelVersion, Container: a.ClientID, Part: a.Part.Key, Expiry: a.Part.Expiry, Parent: a.Client.Parent,
		}
	})
	if errors.Is(err, errApplicationGone) {
		x.session.GiveUp()
	}
	if err == nil && o.resumed == nil {
		err = frames.Forced("a link cannot be kept at present: %s", o.unprotected)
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
	a := p.of.outer
	go func() {
		defer panics.Recover(a.s.o.Logger, panics.Connection, a.stop)
		p.of.conn.Disconnect(a.s.ctx, endpoint.Disconnection{Why: *why, JobsUntil: time.Now(), ConfirmWait: time.Second})
	}()
}
