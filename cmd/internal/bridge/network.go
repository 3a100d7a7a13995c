package bridge

import (
	"context"
	"net"
	"net/netip"

	"github.com/understudy-mq/understudy/internal/platform"
)

// UseNetwork makes the guard resolve names and connect on a network other than the default, which
// is the operating system's. Call it before the guard is used.
func (g *Guard) UseNetwork(network platform.Network) {
	g.lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
		return network.LookupNetIP(ctx, "ip", host)
	}
	g.dial = func(ctx context.Context, address netip.AddrPort) (net.Conn, error) {
		return network.DialContext(ctx, "tcp", address.String())
	}
}
