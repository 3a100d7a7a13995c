package bridge

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"regexp"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/core/message"
	sessions "github.com/understudy-mq/understudy/session"
)

const (
	handshakeTimeout = 30 * time.Second
	heartbeat        = 10 * time.Second
	frameBytesMax    = 128 << 10
	partingTimeout   = 2 * time.Second
	heldBytesMax     = 64 << 20 // limits the unsettled messages from a source; the last one may exceed it
)

// world connects bridges to other brokers and to this one.
type world struct {
	guard *Guard
	here  func(user, vhost, title string) (net.Conn, error)
	// rights limit a bridge's use of the node's loopback address and private keys. It is nil for
	// `migrate follow`, which runs in its user's own process.
	rights *Rights
}

// dial opens a connection to the broker at p, with TLS if the URI requires it.
func (w *world) dial(ctx context.Context, p place, by caller) (net.Conn, error) {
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
	if by.sockets != nil {
		nc = by.sockets.add(nc, p.vhostOr(by.vhost))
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

// client is an AMQP 0-9-1 connection for declarations and queries. Messages use client091.
type client struct {
	*amqp.Channel
	conn   *amqp.Connection
	socket net.Conn

	gone   chan struct{} // closed when the channel or the connection ends
	reason error         // why the client ended; valid once gone is closed
}

// caller identifies the bridge that opens a connection.
type caller struct {
	vhost, user string // the bridge's vhost and owner
	title       string
	session     session
	presettled  bool  // as in terminus
	pool        *pool // nil unless it shares a connection
	// sockets has the open AMQP connections of a Broker; may be nil.
	sockets *sockets
}

// session describes the named session in which an Understudy broker keeps the state of a bridge's
// connection. Other brokers ignore it.
type session struct {
	id     string
	expiry string // seconds
	expect string
}

// sessionIDs matches the results of worker.id and TransferOptions.as.
var sessionIDs = regexp.MustCompile(`^(bridge-.*|migration)-[0-9a-f]{24}-`)

// OwnsSession reports whether a named session is that of a bridge.
func OwnsSession(id string) bool { return sessionIDs.MatchString(id) }

// properties returns the connection's client properties.
func (by caller) properties() message.Table {
	t := amqp.Table{"product": "Understudy", "connection_name": by.title}
	if s := by.session; s.id != "" {
		t["x-session-id"], t["x-session-expiry"], t["x-session-expect"], t["x-session-bridge"] = s.id, s.expiry, s.expect, true
	}
	if by.presettled {
		t[sessions.BridgePresettled] = true
	}
	return fields(t)
}

func (w *world) open(ctx context.Context, p place, by caller) (*client, error) {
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
		c.abort()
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

// abort ends the connection as if it were lost, so a named session keeps its state for the next
// connection.
func (c *client) abort() {
	_ = c.socket.Close()
	_ = c.conn.Close()
}

// leave closes the connection gracefully, which also ends its named session.
func (c *client) leave() {
	_ = c.conn.CloseDeadline(time.Now().Add(partingTimeout))
	c.abort()
}
