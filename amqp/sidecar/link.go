package sidecar

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
)

const (
	// silenceTimeout limits a connect, and a node's silence in a handshake, on a path that is not known to be slow.
	silenceTimeout = 3 * time.Second
	// handshakeTimeout limits each step of a handshake. A login may wait for an identity provider.
	handshakeTimeout = 15 * time.Second
	// closeTimeout is the time that a peer has to complete a close.
	closeTimeout = 10 * time.Second

	handshakeFrameBytes = 128 << 10
)

// The protocol headers that Understudy serves as AMQP 0-9-1.
const (
	header091 = "AMQP\x00\x00\x09\x01"
	header09  = "AMQP\x01\x01\x00\x09"
)

var errLooksLocal = errors.New("the application is on another host, but would look local to the node: " +
	"give the sidecar the node's network address, and not a loopback address")

// link is a connection to a node.
type link struct {
	socket
	node    *node
	tcp     net.Conn // closing this one never blocks
	unbind  func() bool
	dialed  time.Time
	timeout time.Duration // see silenceTimeout

	// The handshake sets these.
	greeting
	deployment  string
	site        string
	version     int32 // of the exact resume
	capable     bool  // the node has the exact resume
	tunnels     bool  // it has tunnels
	unavailable bool
	slow        bool // the node asks for other nodes to be preferred

	triedMove bool // belongs to the goroutine that reads the nodes
	pacing

	// conn.mu guards these.
	sent       uint64 // the offset of the input up to which writes have begun
	backlog    uint64 // the end of the input when the link was adopted
	creditFrom time.Time
	receipt    exact.Receipt
	receipted  bool // a receipt has been sent
	beat       bool // a heartbeat is due
	sending    bool
	closeSent  bool
	lastWrite  time.Time
	broken     error
}

// connect dials a node, for an application on this host or on another. The link is closed when ctx ends.
func (s *Sidecar) connect(ctx context.Context, n *node, local bool, timeout time.Duration) (*link, error) {
	host, _, _ := net.SplitHostPort(n.name)
	l, err := s.connectAs(ctx, n, host, local, timeout)
	if _, wrongName := errors.AsType[x509.HostnameError](err); wrongName && !n.configured {
		return s.connectAs(ctx, n, s.nodes.configuredHost, local, timeout) // all nodes may share a certificate for that name
	}
	return l, err
}

func (s *Sidecar) connectAs(ctx context.Context, n *node, name string, local bool, timeout time.Duration) (*link, error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	dialed := time.Now()
	nc, err := s.o.DialContext(limited, "tcp", n.address)
	if err != nil {
		return nil, err
	}
	l := &link{socket: socket{Conn: nc}, node: n, tcp: nc, timeout: timeout, dialed: dialed}
	l.bind(ctx)
	switch {
	case s.leadsToItself(nc):
		err = errors.New("this is the sidecar's own address")
	case !local && isLocal(nc.RemoteAddr()):
		err = errLooksLocal
	case s.o.TLS != nil:
		config := s.o.TLS.Clone()
		config.ServerName = cmp.Or(config.ServerName, name)
		if s.o.RootCAs != nil {
			config.RootCAs = s.o.RootCAs()
		}
		if !local {
			config.Certificates = nil
			config.GetClientCertificate = nil
			config.ClientSessionCache = nil
		}
		secured := tls.Client(nc, config)
		l.Conn = secured
		err = secured.HandshakeContext(limited)
	}
	if err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// bind makes the link end with ctx, instead of with an earlier context.
func (l *link) bind(ctx context.Context) {
	if l.unbind != nil {
		l.unbind()
	}
	l.unbind = context.AfterFunc(ctx, func() { _ = l.tcp.Close() })
}

func (l *link) close() {
	l.unbind()
	_ = l.tcp.Close()
}

// greet sends the protocol header, and reads the node's properties.
func (l *link) greet() error {
	if err := l.put([]byte(header091)); err != nil {
		return err
	}
	f, err := l.next(l.timeout)
	var start wire.ConnectionStart
	if _, malformed := errors.AsType[*wire.FrameError](err); malformed || (err == nil && !f.decode(&start)) {
		return errors.New("the server does not speak AMQP 0-9-1: check the port, and whether it needs amqps://")
	}
	if err != nil {
		return err
	}
	l.greeting.start = bytes.Clone(f.raw)
	properties, _ := message.ParseTable(start.ServerProperties) // a malformed table announces nothing
	version, capable := properties.Get(exact.PropertyVersion)
	l.capable = capable
	l.version, _ = version.(int32)
	deployment, _ := properties.Get(exact.PropertyDeployment)
	l.deployment, _ = deployment.(string)
	site, _ := properties.Get(exact.PropertySite)
	l.site, _ = site.(string)
	_, l.tunnels = properties.Get(exact.PropertyTunnel)
	_, l.slow = properties.Get(exact.PropertySlow)
	_, l.unavailable = properties.Get(exact.PropertyUnavailable)
	if _, ours := properties.Get("understudy"); !ours && !l.node.configured {
		return errors.New("another product has this address now")
	}
	return nil
}
