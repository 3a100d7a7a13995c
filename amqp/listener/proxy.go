package listener

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Balancers accepts the PROXY protocol, versions 1 and 2, from trusted load balancers.
type Balancers struct {
	trusted []netip.Prefix
	log     *slog.Logger

	mu        sync.Mutex
	invalid   logThrottle
	untrusted logThrottle
}

// NewBalancers trusts the load balancers in the given networks, which may be none.
func NewBalancers(trusted []netip.Prefix, log *slog.Logger) *Balancers {
	return &Balancers{trusted: trusted, log: log}
}

// Resolve reads the header with which a trusted balancer must begin, and returns a connection that
// has the client's addresses. Any other peer's connection is returned unread. Call Resolve in the
// connection's own goroutine, before the TLS handshake.
func (b *Balancers) Resolve(nc net.Conn, timeout time.Duration) (net.Conn, error) {
	balancer, ok := nc.RemoteAddr().(*net.TCPAddr)
	if !ok || !b.trusts(balancer) {
		return nc, nil
	}
	_ = nc.SetReadDeadline(time.Now().Add(timeout))
	h, err := readProxyHeader(nc)
	if err != nil {
		if !Abandoned(err) {
			b.warn(&b.invalid, nc, "refused a connection without a valid PROXY header", "error", err,
				"remedy", "turn on the PROXY protocol in the load balancer, or remove its address from proxy-protocol-from")
		}
		return nil, err
	}
	_ = nc.SetReadDeadline(time.Time{})
	c := &proxied{Conn: nc, remote: clientAddress(h.client, balancer), local: nc.LocalAddr()}
	if h.server.IsValid() {
		c.local = net.TCPAddrFromAddrPort(h.server)
	}
	if tcp, ok := nc.(*net.TCPConn); ok {
		return &ProxiedTCP{TCPConn: tcp, remote: c.remote, local: c.local}, nil
	}
	return c, nil
}

// Abandoned reports whether a handshake failed only because the connection was closed, as by a port
// probe.
func Abandoned(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, net.ErrClosed)
}

// ExplainRefusal logs the remedy if input, the first bytes of a connection that its protocol has
// refused, begins a PROXY header.
func (b *Balancers) ExplainRefusal(nc net.Conn, input string) {
	if strings.HasPrefix(input, signatureV1) || strings.HasPrefix(input, signatureV2[:len(signatureV1)]) {
		b.warn(&b.untrusted, nc, "refused a PROXY header from an untrusted address",
			"remedy", "if the peer is your load balancer, add its address to proxy-protocol-from")
	}
}

func (b *Balancers) trusts(peer *net.TCPAddr) bool {
	ip := peer.AddrPort().Addr().Unmap().WithZone("")
	return slices.ContainsFunc(b.trusted, func(p netip.Prefix) bool { return p.Contains(ip) })
}

func (b *Balancers) warn(throttle *logThrottle, nc net.Conn, text string, attributes ...any) {
	b.mu.Lock()
	before, tell := throttle.tell(time.Now())
	b.mu.Unlock()
	if tell {
		b.log.With("peer", nc.RemoteAddr().String(), "refused_before", before).Warn(text, attributes...)
	}
}

// clientAddress returns a loopback address only for a client that is known to be on this host.
func clientAddress(client netip.AddrPort, balancer *net.TCPAddr) *net.TCPAddr {
	switch local := balancer.IP.IsLoopback(); {
	case !client.IsValid() && local:
		return &net.TCPAddr{IP: net.IPv4zero, Port: balancer.Port}
	case !client.IsValid(), client.Addr().Unmap().IsLoopback() && !local:
		return balancer
	}
	return net.TCPAddrFromAddrPort(client)
}

// proxied is a connection with the addresses of a PROXY header.
type proxied struct {
	net.Conn
	remote, local net.Addr
}

func (c *proxied) RemoteAddr() net.Addr { return c.remote }
func (c *proxied) LocalAddr() net.Addr  { return c.local }

// ProxiedTCP is a TCP connection with the addresses of a PROXY header. It buffers nothing, so its
// socket can be read directly, and it keeps vectored writes.
type ProxiedTCP struct {
	*net.TCPConn
	remote, local net.Addr
}

// RemoteAddr returns the client's address.
func (c *ProxiedTCP) RemoteAddr() net.Addr { return c.remote }

// LocalAddr returns the address to which the client connected.
func (c *ProxiedTCP) LocalAddr() net.Addr { return c.local }
