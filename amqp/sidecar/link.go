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
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
)

const (
	// silenceTimeout limits a connect, and a node's silence in a handshake, on a path that is not known to be slow.
	silenceTimeout = 3 * time.Second
	// handshakeTimeout limits each step of a handshake. A login may wait for an identity provider.
	handshakeTimeout = 15 * time.Second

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
	incapable   string // why the node cannot have the session, or ""
	unavailable bool
	slow        bool // the node asks for other nodes to be preferred

	triedMove bool // belongs to the goroutine that reads the nodes
	pacing

	// conn.mu guards these.
	sending          bool // a goroutine writes to the node
	beat             bool // a heartbeat is due
	next             state.Sending
	lastWrite        time.Time
	broken           error
	waitsSince       time.Time          // for the memory of a large delivery
	wanted, borrowed int64              // of that memory
	stopWaiting      context.CancelFunc // nil unless the link waits for that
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
	f, err := l.nextFrame(l.timeout)
	var start wire.ConnectionStart
	if _, malformed := errors.AsType[*wire.FrameError](err); malformed || (err == nil && !f.Decode(&start)) {
		return errors.New("the server does not speak AMQP 0-9-1: check the port, and whether it needs amqps://")
	}
	if err != nil {
		return err
	}
	l.greeting.start = bytes.Clone(f.Raw)
	properties, _ := message.ParseTable(start.ServerProperties) // a malformed table announces nothing
	announced, ok := properties.Get(exact.PropertyVersion)
	if version, _ := announced.(int32); !ok {
		l.incapable = "the broker has no exact resume for it"
	} else if version < exact.Version {
		l.incapable = "the node has only version 1 of the exact resume: upgrade the cluster to 0.7.0 or later"
	}
	deployment, _ := properties.Get(exact.PropertyDeployment)
	l.deployment, _ = deployment.(string)
	vhost, _ := properties.Get(exact.PropertyDefaultVhost)
	l.defaultVhost, _ = vhost.(string)
	site, _ := properties.Get(exact.PropertySite)
	l.site, _ = site.(string)
	_, l.slow = properties.Get(exact.PropertySlow)
	_, l.unavailable = properties.Get(exact.PropertyUnavailable)
	if _, ours := properties.Get("understudy"); !ours && !l.node.configured {
		return errors.New("another product has this address now")
	}
	return nil
}
