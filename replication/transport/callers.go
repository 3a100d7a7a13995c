package transport

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/understudy-mq/understudy/internal/dialer"
	"github.com/understudy-mq/understudy/internal/platform"
)

// callersMax limits the addresses that a node remembers.
const callersMax = 1024

// callers is a network that reaches a peer whose name does not resolve, at the IP address from which
// that peer last called. Kubernetes may publish a pod's name only once the pod is ready, and a node
// becomes ready only once its peers reach it. The handshake still checks which node has answered.
type callers struct {
	platform.Network

	mu  sync.Mutex
	ips map[string]string // by the address that the peer advertises
}

// note records the origin of an accepted connection.
func (c *callers) note(advertised string, remote net.Addr) {
	ip, _, err := net.SplitHostPort(remote.String())
	if err != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ips == nil || len(c.ips) >= callersMax { // peers that need an entry call again
		c.ips = map[string]string{}
	}
	c.ips[advertised] = ip
}

// DialContext implements platform.Network. If the remembered IP address fails too, it returns the
// error of the name's lookup.
func (c *callers) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	c.mu.Lock()
	ip := c.ips[address]
	c.mu.Unlock()
	// A silent name server uses up ctx, so a node's dialer tries the IP address during the lookup.
	conn, err := c.Network.DialContext(dialer.WithHint(ctx, ip), network, address)
	if ip == "" || !errors.As(err, new(*net.DNSError)) {
		return conn, err
	}
	_, port, _ := net.SplitHostPort(address) // the lookup shows that the address is well-formed
	if conn, failure := c.Network.DialContext(ctx, network, net.JoinHostPort(ip, port)); failure == nil {
		return conn, nil
	}
	return nil, err
}
