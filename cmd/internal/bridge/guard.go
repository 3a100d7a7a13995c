package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

const dialTimeout = 10 * time.Second

// Guard restricts the hosts to which bridges may connect.
type Guard struct {
	names    []string       // exact, or *.DOMAIN
	networks []netip.Prefix // if names and networks are both empty, any host is allowed

	lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	dial   func(ctx context.Context, address netip.AddrPort) (net.Conn, error)
}

// NewGuard parses --bridge-hosts: names, *.DOMAIN, addresses and networks (10.0.0.0/8). An empty
// list allows any host.
func NewGuard(hosts []string) (*Guard, error) {
	g := &Guard{
		lookup: func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		},
		dial: func(ctx context.Context, address netip.AddrPort) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address.String())
		},
	}
	for _, host := range hosts {
		prefix, err := netip.ParsePrefix(host)
		if at, single := netip.ParseAddr(host); single == nil {
			prefix = netip.PrefixFrom(at, at.BitLen())
			err = nil
		}
		switch {
		case err == nil:
			g.networks = append(g.networks, prefix.Masked())
		case host == "" || strings.ContainsAny(strings.TrimPrefix(host, "*."), "*/: "):
			return nil, fmt.Errorf("%q must be a host name, *.DOMAIN, an address, or a network such as 10.0.0.0/8", host)
		default:
			g.names = append(g.names, strings.ToLower(host))
		}
	}
	return g, nil
}

func (g *Guard) open() bool { return len(g.names)+len(g.networks) == 0 }

func (g *Guard) knows(host string) bool {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	return slices.ContainsFunc(g.names, func(name string) bool {
		domain, wild := strings.CutPrefix(name, "*")
		return name == host || (wild && strings.HasSuffix(host, domain))
	})
}

// translated is the NAT64 prefix, whose IPv6 addresses embed IPv4 addresses (RFC 6052).
var translated = netip.MustParsePrefix("64:ff9b::/96")

// refuses returns the reason why bridges must not connect to this address of host, or "" if they
// may.
func (g *Guard) refuses(host string, at netip.Addr) string {
	at = at.Unmap()
	if b := at.As16(); translated.Contains(at) {
		at = netip.AddrFrom4([4]byte(b[12:]))
	}
	if at.IsLinkLocalUnicast() || at.IsLinkLocalMulticast() || at.IsInterfaceLocalMulticast() {
		return "bridges never connect to link-local addresses"
	}
	if g.open() || g.knows(host) {
		return ""
	}
	for _, n := range g.networks {
		if n.Contains(at.WithZone("")) {
			return ""
		}
	}
	return "it is not listed in --bridge-hosts"
}

// connect opens a connection to a host. It resolves the name only once, so that it dials the same
// address that it has checked.
func (g *Guard) connect(ctx context.Context, host, port string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(timeout, dialTimeout))
	defer cancel()
	list := []netip.Addr{}
	if at, err := netip.ParseAddr(host); err == nil {
		list = append(list, at)
	} else if list, err = g.lookup(ctx, host); err != nil {
		return nil, fmt.Errorf("look up %s: %w", host, err)
	}
	number, err := net.DefaultResolver.LookupPort(ctx, "tcp", port)
	if err != nil {
		return nil, fmt.Errorf("port %q: %w", port, err)
	}
	errs := []error{}
	for _, at := range list {
		if why := g.refuses(host, at); why != "" {
			errs = append(errs, fmt.Errorf("%s (%s) is refused: %s", host, at, why))
			continue
		}
		c, err := g.dial(ctx, netip.AddrPortFrom(at.Unmap(), uint16(number)))
		if err == nil {
			return c, nil
		}
		errs = append(errs, err)
	}
	if len(errs) == 0 {
		return nil, fmt.Errorf("%s has no address", host)
	}
	return nil, errors.Join(errs...)
}
