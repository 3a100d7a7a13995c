package endpoint

import (
	"cmp"
	"crypto/tls"
	"errors"
	"os"
	"time"
)

// Info describes a connection, for listings.
type Info struct {
	Name           string // "peer -> local"
	Title          string // the client's connection_name
	Container      string // the client's AMQP 1.0 container-id
	User, Vhost    string // "" until the client is attached
	Peer, Local    string
	Properties     []byte // encoded table of up to 4 KiB of client properties, without those of the session
	Protocol       string
	State          string // "starting", "running", "blocking" (a publish would block), "blocked" or "closing"
	Channels       int
	ChannelMax     uint16
	FrameMax       uint32
	Heartbeat      time.Duration
	Since          time.Time
	Received, Sent uint64 // octets

	Owner     string               // auth.Identity.Owner of an external user
	Mechanism string               // SASL mechanism
	TLS       *tls.ConnectionState // only for a Watcher; nil without TLS
	Secure    bool                 // the connection uses TLS
	Group     uint64               // the Raft group of its session; 0 until the client is attached
	ClientID  string               // MQTT's client id, or the session header of STOMP's CONNECTED
	Exact     bool                 // the connection has an exact session, so its application will not notice a failover

	Published, Delivered uint64 // messages
}

// Name returns the connection's display name.
func (c *Conn) Name() string { return c.name }

// User returns the connection's user, or "" until the client is attached.
func (c *Conn) User() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.info.User
}

// Vhost returns the vhost that the client has asked for, even if it is not attached yet.
func (c *Conn) Vhost() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.vhost
}

// Channels returns the number of open channels.
func (c *Conn) Channels() int { return int(c.status.Channels.Load()) }

// Messages returns how many messages the client has published, and how many were delivered to it.
func (c *Conn) Messages() (published, delivered uint64) {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	return c.published.Load(), c.out.delivered + c.readers.delivered.Load()
}

// Info returns a snapshot of the connection's state.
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
	if c.Ending() || c.status.Parting.Load() {
		x.State = "closing"
	}
	x.Name = c.name
	x.Protocol = c.protocolName(x.Protocol)
	_, x.Secure = c.transport().(*tls.Conn)
	x.Since = c.since
	x.Peer, x.Local = addressOf(c.nc.RemoteAddr()), addressOf(c.nc.LocalAddr())
	x.Channels = c.Channels()
	x.FrameMax = c.status.FrameMax.Load()
	x.Heartbeat = cmp.Or(x.Heartbeat, time.Duration(c.silence.Load()))
	x.Received, x.Sent = c.received.Load(), c.sent.Load()
	x.Published, x.Delivered = c.Messages()
	return x
}

// noteBroken records a write error for the log, unless the connection is already closing.
func (c *Conn) noteBroken(err error) {
	if c.Ending() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.broken = err
}

// loss reports whether the client has disconnected without closing its connection. broken is the
// error of a failed write. Only the reading goroutine may call it.
func (c *Conn) loss() (lost bool, broken error) {
	c.mu.Lock()
	broken = c.broken
	c.mu.Unlock()
	open := c.attached && !c.protocol.Receiver.Finished()
	return open && (broken != nil || (!c.Ending() && !c.status.Parting.Load())), broken
}

// noteLoss logs a lost connection, whose reading err has ended.
func (c *Conn) noteLoss(err, broken error) {
	c.mu.Lock()
	log := c.log.With("user", c.info.User)
	c.mu.Unlock()
	switch {
	case broken != nil:
		log.Info("client disconnected without closing its connection", "error", broken)
	case errors.Is(err, os.ErrDeadlineExceeded) && c.protocol.LogTimeout != nil:
		c.protocol.LogTimeout(log, c.Info())
	case errors.Is(err, os.ErrDeadlineExceeded):
		interval := time.Duration(c.silence.Load())
		log.Info("closing a connection: the client missed two heartbeats", "heartbeat", interval.String())
	default:
		log.Info("client disconnected without closing its connection", "error", err)
	}
}
