package platform

import (
	"net/netip"
	"strings"
)

// IsLoopback reports whether a host, given without a port, is "localhost" or a loopback IP address.
// It resolves no name.
func IsLoopback(host string) bool {
	ip, _ := netip.ParseAddr(host) // a name gives the zero Addr, which is no loopback address
	return ip.Unmap().IsLoopback() || strings.EqualFold(host, "localhost")
}
