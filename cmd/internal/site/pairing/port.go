package pairing

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/internal/platform"
)

const (
	portOffset       = 100 // the default link port is the peer port plus this: 7400 gives 7500
	tlsHandshakeByte = 0x16
	handshakeTimeout = 10 * time.Second
)

// Port is the listener for replication between paired clusters. If the settings have already opened
// it for callers with tokens or certificates, callers with pinned keys use the same listener.
type Port struct {
	host   platform.Host
	keys   *Keyring
	cfg    *config.Config
	peer   string       // the address at which the peer port listens
	member string       // the address at which the other nodes reach it
	shared *net.TCPAddr // the address of the configured listener; nil if there is none

	mu      sync.Mutex
	own     net.Listener // nil if closed or shared
	address string       // where the other site reaches this node; "" while the port is closed
}

// NewPort returns a Port that does not listen yet.
func NewPort(host platform.Host, keys *Keyring, cfg *config.Config) *Port {
	members, _ := cfg.Members() // the settings were validated
	return &Port{host: host, keys: keys, cfg: cfg, peer: cfg.Peer, member: members[cfg.NodeID]}
}

// Follow makes a closed port derive its addresses from the node's plan instead of its settings.
func (p *Port) Follow(plan *startup.Plan) { p.peer, p.member = plan.Peer, plan.Address() }

// Share makes the listener that the settings have opened accept pinned keys too.
func (p *Port) Share(l net.Listener) net.Listener {
	p.shared, _ = l.Addr().(*net.TCPAddr)
	if p.cfg.LinkTLSCert != "" {
		return l // see Keyring.ShareTLS
	}
	return eitherListener{l, p.keys}
}

// ShareTLS extends the configuration of a link port that has a certificate. It returns nil for nil.
func (k *Keyring) ShareTLS(configured *tls.Config) *tls.Config {
	if configured == nil {
		return nil
	}
	c := configured.Clone()
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		switch {
		case (hello.ServerName == serverName || hello.ServerName == secretName) && k.hasKey():
			return k.serverTLS(), nil
		case configured.GetConfigForClient != nil:
			return configured.GetConfigForClient(hello)
		}
		return configured, nil
	}
	return c
}

// open opens the port if necessary, and returns its address for the other site.
func (p *Port) open() (address string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.address != "" {
		return p.address, nil
	}
	host, port := p.listenAddress()
	named := p.advertisedHost(host)
	if named == "" && p.cfg.LinkAdvertise == "" {
		return "", fmt.Errorf("--peer %s names no host at which the other site can reach this node: set --link-advertise HOST:PORT",
			p.peer)
	}
	if !p.covers(host) {
		if p.own, err = p.host.ListenAs(net.JoinHostPort(host, port)); err != nil {
			return "", fmt.Errorf("cannot open the link port: %w; set --link to a free address", err)
		}
		_, port, _ = net.SplitHostPort(p.own.Addr().String())
	}
	p.address = cmp.Or(p.cfg.LinkAdvertise, net.JoinHostPort(named, port))
	return p.address, nil
}

// Listen opens the port of a node that has not started, and returns its listener.
func (p *Port) Listen() (net.Listener, error) {
	_, err := p.open()
	return p.Listener(), err
}

// listenAddress returns the address in --link. It defaults to the host of --peer, and that flag's
// port plus 100.
func (p *Port) listenAddress() (host, port string) {
	peerHost, peerPort, _ := net.SplitHostPort(p.peer)
	host, port, _ = net.SplitHostPort(p.cfg.Link)
	if host == "" && (p.cfg.Link == "" || p.shared != nil) {
		host = peerHost
	}
	if p.shared != nil {
		port = strconv.Itoa(p.shared.Port)
	} else if n, _ := strconv.Atoi(peerPort); port == "" {
		port = strconv.Itoa(n + portOffset)
	}
	return host, port
}

// covers reports whether the configured listener accepts connections to a host. Without TLS it is
// bound to loopback, and pinned keys need a second listener.
func (p *Port) covers(host string) bool {
	if p.shared == nil {
		return false
	}
	named, _, _ := net.SplitHostPort(p.cfg.Link)
	return named != "" || p.shared.IP.IsUnspecified() || host == "localhost" || p.shared.IP.Equal(net.ParseIP(host))
}

// advertisedHost returns the first host that is not a wildcard, or "".
func (p *Port) advertisedHost(listening string) string {
	link, _, _ := net.SplitHostPort(p.cfg.Link)
	member, _, _ := net.SplitHostPort(p.member)
	peer, _, _ := net.SplitHostPort(p.peer)
	for _, host := range []string{link, listening, member, peer} {
		if host != "" && !net.ParseIP(host).IsUnspecified() {
			return host
		}
	}
	return ""
}

// Listener returns the listener that pairing has opened, or nil. A nil Port has none.
func (p *Port) Listener() net.Listener {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.own
}

// Close closes the listener that pairing has opened.
func (p *Port) Close() {
	if l := p.Listener(); l != nil {
		_ = l.Close() // its server may have closed it
	}
}

// eitherListener accepts TLS as well as plain HTTP once the node has a key.
type eitherListener struct {
	net.Listener
	keys *Keyring
}

func (l eitherListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil || !l.keys.hasKey() {
		return c, err
	}
	return &eitherConn{Conn: c, stream: &peekedConn{c, bufio.NewReader(c)}, keys: l.keys}, nil
}

// eitherConn is a connection that uses TLS if its first byte begins a TLS handshake, and plain text
// otherwise.
type eitherConn struct {
	net.Conn
	stream net.Conn
	keys   *Keyring
}

// ConnectionState performs the handshake, if there is one. net/http calls it before the first Read,
// in the connection's own goroutine.
func (c *eitherConn) ConnectionState() (state tls.ConnectionState) {
	if plain, ok := c.stream.(*peekedConn); ok {
		_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
		defer func() { _ = c.SetDeadline(time.Time{}) }()
		if first, err := plain.r.Peek(1); err != nil || first[0] != tlsHandshakeByte {
			return state
		}
		c.stream = tls.Server(plain, c.keys.serverTLS())
	}
	if secure := c.stream.(*tls.Conn); secure.Handshake() == nil { // otherwise Read fails too
		state = secure.ConnectionState()
	}
	return state
}

func (c *eitherConn) Read(b []byte) (int, error)  { return c.stream.Read(b) }
func (c *eitherConn) Write(b []byte) (int, error) { return c.stream.Write(b) }

type peekedConn struct {
	net.Conn
	r *bufio.Reader
}

func (c *peekedConn) Read(b []byte) (int, error) { return c.r.Read(b) }
