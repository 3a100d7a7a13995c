package endpoint

import (
	"crypto/tls"
	"errors"
	"os"
	"time"
)

// Info is what is known of a connection, for listings.
type Info struct {
	Name           string // "peer -> local"
	Title          string // the client's connection_name
	Container      string // its container-id, over AMQP 1.0
	User, Vhost    string // "" until the client is attached
	Peer, Local    string
	Properties     []byte // a field table: 4 KiB of what the client says of itself, and nothing that names its session
	Protocol       string
	State          string // "starting", "running", "blocking" (publishes would be kept back), "blocked" (they are) or "closing"
	Channels       int
	ChannelMax     uint16
	FrameMax       uint32
	Heartbeat      time.Duration
	Since          time.Time
	Received, Sent uint64 // octets

	Owner     string               // of an external user: auth.Identity.Owner
	Mechanism string               // of SASL
	TLS       *tls.ConnectionState // only for a Watcher; nil without TLS
	Group     uint64               // the Raft group of its session; 0 until the client is attached
}

// Name is the connection's display name.
func (c *Conn) Name() string { return c.name }

// User is who has opened the connection, "" until then.
func (c *Conn) User() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.info.User
}

// Channels is how many are open.
func (c *Conn) Channels() int { return int(c.status.Channels.Load()) }

// Info is a snapshot.
func (c *Conn) Info() Info {
	c.mu.Lock()
	x := c.info
	x.State = "running"
	if _, wait := c.opts.Flow.Blocked(x.Vhost); wait {
		x.State = "blocking"
	}
	if c.session == nil {
		x.State = "starting"
	}
	c.mu.Unlock()
	if c.status.Blocked.Load() {
		x.State = "blocked"
	}
	if c.status.Closing.Load() {
		x.State = "closing"
	}
	x.Name, x.Protocol, x.Since = c.name, c.protocol.Name, c.since
	x.Peer, x.Local = addressOf(c.nc.RemoteAddr()), addressOf(c.nc.LocalAddr())
	x.Channels = c.Channels()
	x.FrameMax, x.Heartbeat = c.status.FrameMax.Load(), time.Duration(c.silence.Load())
	x.Received, x.Sent = c.received.Load(), c.sent.Load()
	return x
}

// noteBroken notes why the writer cannot go on: the client is gone, unless the connection is being
// closed anyway.
func (c *Conn) noteBroken(err error) {
	if c.Ending() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.broken = err
}

// noteLoss logs that a client went without closing its connection; err is the reader's, whose it is
// to call.
func (c *Conn) noteLoss(err error) {
	c.mu.Lock()
	broken, log := c.broken, c.log.With("user", c.info.User)
	c.mu.Unlock()
	switch {
	case !c.attached || c.protocol.Receiver.Finished():
	case broken != nil:
		log.Info("client disconnected without closing its connection", "error", broken)
	case c.Ending():
	case errors.Is(err, os.ErrDeadlineExceeded):
		interval := time.Duration(c.silence.Load())
		log.Info("closing a connection: the client missed two heartbeats", "heartbeat", interval.String())
	default:
		log.Info("client disconnected without closing its connection", "error", err)
	}
}
