package sidecar

import (
	"encoding/binary"
	"encoding/hex"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// An application can close its socket while the sidecar is not reading it. Its kernel still holds its last publishes,
// with the end of the stream behind them, and discards them if the sidecar writes anything, such as a heartbeat.
// Only Linux shows such a socket, and only on the same host.

const (
	// finWait1 is the state of a socket that is closed and has unsent data, in Linux's socket tables.
	finWait1 = "04"
	// socketTableAge is how long connections share one reading of those tables.
	socketTableAge = 100 * time.Millisecond
)

// ends is how the kernel identifies a socket. Other sockets can have the same two ports, such as a link to a lost node.
type ends struct{ local, remote netip.AddrPort }

// closedSockets has the host's sockets in the state finWait1.
type closedSockets struct {
	mu   sync.Mutex
	read time.Time
	all  map[ends]bool
}

// hasPeerOf reports whether the other end of a loopback connection is among them.
func (x *closedSockets) hasPeerOf(nc net.Conn) bool {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if time.Since(x.read) >= socketTableAge {
		x.all = map[ends]bool{}
		x.readTable("/proc/net/tcp")
		x.readTable("/proc/net/tcp6")
		x.read = time.Now()
	}
	return x.all[ends{endOf(tcp.RemoteAddr()), endOf(tcp.LocalAddr())}]
}

func endOf(a net.Addr) netip.AddrPort {
	end := a.(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(end.Addr().Unmap(), end.Port())
}

func (x *closedSockets) readTable(path string) {
	table, _ := os.ReadFile(path) // other systems have none
	for line := range strings.Lines(string(table)) {
		if fields := strings.Fields(line); len(fields) > 3 && fields[3] == finWait1 {
			x.all[ends{parseEnd(fields[1]), parseEnd(fields[2])}] = true
		}
	}
}

// parseEnd reads a table's address, which consists of 32-bit words in the host's byte order, and its port. A malformed
// one matches no socket.
func parseEnd(text string) netip.AddrPort {
	host, port, _ := strings.Cut(text, ":")
	words, _ := hex.DecodeString(host)
	var octets []byte
	for ; len(words) >= 4; words = words[4:] {
		octets = binary.NativeEndian.AppendUint32(octets, binary.BigEndian.Uint32(words))
	}
	address, _ := netip.AddrFromSlice(octets)
	number, _ := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(address.Unmap(), uint16(number))
}
