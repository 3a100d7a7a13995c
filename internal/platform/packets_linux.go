package platform

import (
	"crypto/tls"
	"net"

	"golang.org/x/sys/unix"
)

// PacketsReceived counts the packets with data that a TCP connection has received, including those that cannot be read
// yet because an earlier one is lost. It returns 0 if the number is not known.
func PacketsReceived(conn net.Conn) (packets uint32) {
	switch c := conn.(type) {
	case *tls.Conn:
		return PacketsReceived(c.NetConn())
	case *scopedConn:
		return PacketsReceived(c.Conn)
	case *net.TCPConn:
		raw, err := c.SyscallConn()
		if err != nil {
			return 0
		}
		_ = raw.Control(func(fd uintptr) { // it fails only for a closed connection
			if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				packets = info.Data_segs_in
			}
		})
	}
	return packets
}
