//go:build !linux

package platform

import "net"

// PacketsReceived returns 0, because only Linux is asked for the number.
func PacketsReceived(net.Conn) uint32 { return 0 }
