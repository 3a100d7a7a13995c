package platform

import (
	"errors"
	"net"
	"slices"
	"syscall"
)

// ownNameAddresses are those to which distributions map a host's own name in /etc/hosts.
var ownNameAddresses = []string{"127.0.1.1", "127.0.0.1", "::1"}

// ListenAs listens for the other hosts that dial an address. It listens on all interfaces if the address means something
// else here: a name that leads to loopback, or a public address that a router translates. The port must authenticate its callers.
func (h Host) ListenAs(address string) (net.Listener, error) {
	host, port, _ := net.SplitHostPort(address) // Listen reports a malformed address
	l, err := h.Listen("tcp", address)
	if err == nil {
		bound, _, _ := net.SplitHostPort(l.Addr().String())
		if IsLoopback(host) || !slices.Contains(ownNameAddresses, bound) {
			return l, nil
		}
		_ = l.Close() // it has no connection
	} else if IsLoopback(host) || !errors.Is(err, syscall.EADDRNOTAVAIL) {
		return nil, err
	}
	return h.Listen("tcp", ":"+port)
}
