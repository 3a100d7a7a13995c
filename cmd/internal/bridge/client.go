package bridge

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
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

// client is a connection of AMQP 0-9-1 with one channel.
type client struct {
	*amqp.Channel
	conn   *amqp.Connection
	socket *bounded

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

func (s session) properties(title string) amqp.Table {
	t := amqp.Table{"product": "Understudy", "connection_name": title}
	if s.id != "" {
		t["x-session-id"], t["x-session-expiry"], t["x-session-expect"], t["x-session-numbers"] = s.id, s.expiry, s.expect, true
	}
	return t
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
		FrameSize: cmp.Or(p.frameBytes, frameBytesMax), Locale: "en_US", Properties: by.session.properties(by.title),
	}
	b := &bounded{Conn: socket, over: make(chan struct{})}
	conn, err := amqp.Open(b, config)
	if err != nil {
		_ = b.Close()
		return nil, errors.Join(err, ctx.Err())
	}
	c := &client{conn: conn, socket: b, gone: make(chan struct{})}
	if c.Channel, err = conn.Channel(); err != nil {
		c.cut()
		return nil, err
	}
	whole, part := conn.NotifyClose(make(chan *amqp.Error, 1)), c.NotifyClose(make(chan *amqp.Error, 1))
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

var errClosed = errors.New("the connection is closed")

// why says why the connection has ended, nil while it has not.
func (c *client) why() error {
	select {
	case <-c.gone:
		return c.reason
	default:
		return nil
	}
}

// cut ends the connection as if it were lost: what a named session has stays for its successor.
func (c *client) cut() {
	_ = c.socket.Close()
	_ = c.conn.Close()
}

// leave ends it in good order, and the session with it.
func (c *client) leave() {
	c.socket.open() // the answer is behind what is held
	_ = c.conn.CloseDeadline(time.Now().Add(partingTimeout))
	c.cut()
}

// resumes says whether the broker has sessions, and recognises what it is sent again.
func (c *client) resumes() bool {
	capabilities, _ := c.conn.Properties["capabilities"].(amqp.Table)
	can, _ := capabilities["session_resumption"].(bool)
	return can
}

// ensure declares a queue unless it is there; one that others declare must be. A channel of its own takes the refusals.
func (c *client) ensure(queue string, arguments amqp.Table, predeclared bool) error {
	ch, err := c.conn.Channel()
	if err != nil {
		return err
	}
	_, err = ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	if failed := (*amqp.Error)(nil); errors.As(err, &failed) && failed.Code == amqp.NotFound && !predeclared {
		if ch, err = c.conn.Channel(); err != nil {
			return err
		}
		_, err = ch.QueueDeclare(queue, true, false, false, false, arguments)
	}
	if err != nil {
		return err
	}
	return ch.Close()
}

// bounded is a connection that is read no further while much of what came over it is held: the client library keeps all that it reads.
type bounded struct {
	net.Conn
	read, settled atomic.Int64 // bytes
	held          atomic.Int64 // messages
	over          chan struct{}
	ending        sync.Once
}

// Read implements net.Conn. Without a message to settle there is nothing to wait for: one may be bigger than the bound.
func (b *bounded) Read(p []byte) (int, error) {
	for over := false; !over && b.held.Load() > 0 && b.read.Load()-b.settled.Load() > heldBytesMax; {
		select {
		case <-b.over:
			over = true
		case <-time.After(time.Millisecond):
		}
	}
	n, err := b.Conn.Read(p)
	b.read.Add(int64(n))
	return n, err
}

// open lets all be read from now on.
func (b *bounded) open() { b.ending.Do(func() { close(b.over) }) }

// Close implements net.Conn.
func (b *bounded) Close() error {
	b.open()
	return b.Conn.Close()
}

// letGo notes that messages are settled. What else was read does not count once nothing is held.
func (b *bounded) letGo(messages, bytes int64) {
	if b.settled.Add(bytes); b.held.Add(-messages) == 0 {
		b.settled.Store(b.read.Load())
	}
}
