package fair

import (
	"hash/fnv"
	"net"
	"net/netip"
)

// Source is the addresses that count as one: an IPv4 address, or the first 64 bits of an IPv6
// address. All peers without an IP address have the zero Source.
type Source = netip.Prefix

// SourceOf returns the source of a peer, which may be nil.
func SourceOf(peer net.Addr) Source { return SourceOfIP(IPOf(peer)) }

// SourceOfIP returns the source of an IP address.
func SourceOfIP(ip netip.Addr) Source {
	source, _ := ip.Prefix(min(ip.BitLen(), 64)) // zero for the zero Addr
	return source
}

// SourceOfName returns a source for clients that take turns by a name, such as their vhost's.
func SourceOfName(name string) Source {
	hash := fnv.New128a()
	_, _ = hash.Write([]byte(name))
	return netip.PrefixFrom(netip.AddrFrom16([16]byte(hash.Sum(nil))), 128)
}

// IPOf returns a peer's IP address. For a peer without one it returns the zero Addr, which is not a
// loopback address.
func IPOf(peer net.Addr) netip.Addr {
	if peer == nil {
		return netip.Addr{}
	}
	if tcp, ok := peer.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr().Unmap()
	}
	at, err := netip.ParseAddrPort(peer.String())
	if err != nil {
		return netip.Addr{}
	}
	return at.Addr().Unmap()
}
