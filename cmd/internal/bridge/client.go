package bridge

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/core/message"
)

const (
	handshakeTimeout = 30 * time.Second
	heartbeat        = 10 * time.Second
	frameBytesMax    = 128 << 10
	partingTimeout   = 2 * time.Second
	heldBytesMax     = 64 << 20 // of messages that a source has given and that are not settled, beside the last one
)

// world is what bridges reach other brokers, and this one, by.
type world struct {
	guard *Guard
	here  func(user, vhost, title string) (net.Conn, error)
	// rights limit what a bridge's owner may use of the node's machine. A Follower has none: its
	// user runs the process.
	rights *Rights
}

// dial opens a connection to a place, TLS and all.
func (w *world) dial(ctx context.Context, p place, by who) (net.Conn, error) {
	if p.here() {
		return w.here(by.user, p.vhostOr(by.vhost), by.title)
	}
	if err := w.rights.checkKeyFiles(p, by.user); err != nil {
		return nil, err
	}
	config, err := p.tls()
	if err != nil {
		return nil, err
	}
	nc, err := w.guard.connect(ctx, p.host, p.port, p.connectTimeout)
	if err != nil {
		return nil, err
	}
	if err := w.rights.checkLogin(p, by.user, nc.RemoteAddr()); err != nil {
		_ = nc.Close()
		return nil, err
	}
	if config == nil {
		return nc, nil
	}
	secure := tls.Client(nc, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return secure, nil
}

// client is an AMQP 0-9-1 connection for declarations and questions. Messages use client091.
type client struct {
	*amqp.Channel
	conn   *amqp.Connection
	socket net.Conn

	gone   chan struct{} // closed with the channel or the connection, whichever goes first
	reason error         // once gone
}

// who connects, and for what.
type who struct {
	vhost, user string // of the bridge
	title       string
	session     session
}

// session is what a cluster of Understudy keeps of an end. Other brokers take no notice.
type session struct {
	id     string
	expiry string // seconds
	expect string
}

// properties returns the connection's client properties.
func (by who) properties() message.Table {
	t := amqp.Table{"product": "Understudy", "connection_name": by.title}
	if s := by.session; s.id != "" {
		t["x-session-id"], t["x-session-expiry"], t["x-session-expect"], t["x-session-bridge"] = s.id, s.expiry, s.expect, true
	}
	return fields(t)
}

func (w *world) open(ctx context.Context, p place, by who) (*client, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout+p.connectTimeout)
	defer cancel()
	socket, err := w.dial(ctx, p, by)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	defer stop()
	config := amqp.Config{
		SASL: p.sasl091(by.user), Vhost: p.vhostOr(by.vhost), Heartbeat: p.heartbeatOr(heartbeat), ChannelMax: p.channelMax,
		FrameSize: cmp.Or(p.frameBytes, frameBytesMax), Locale: "en_US", Properties: amqp.Table{},
	}
	for _, f := range by.properties() {
		config.Properties[f.Key] = f.Value
	}
	conn, err := amqp.Open(socket, config)
	if err != nil {
		_ = socket.Close()
		return nil, errors.Join(err, ctx.Err())
	}
	c := &client{conn: conn, socket: socket, gone: make(chan struct{})}
	if c.Channel, err = conn.Channel(); err != nil {
		c.cut()
		return nil, err
	}
	whole := conn.NotifyClose(make(chan *amqp.Error, 1))
	part := c.NotifyClose(make(chan *amqp.Error, 1))
	go func() {
		defer close(c.gone)
		var why *amqp.Error
		select {
		case why = <-whole:
		case why = <-part:
		}
		c.reason = errClosed
		if why != nil {
			c.reason = why
		}
	}()
	return c, nil
}

// cut ends the connection as if it were lost: what a named session has stays for its successor.
func (c *client) cut() {
	_ = c.socket.Close()
	_ = c.conn.Close()
}

// leave ends it in good order, and the session with it.
func (c *client) leave() {
	_ = c.conn.CloseDeadline(time.Now().Add(partingTimeout))
	c.cut()
}
