package platform

import "net"

// IsLoopback reports whether a host, given without a port, is "localhost" or a loopback IP address.
// It resolves no name.
func IsLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
