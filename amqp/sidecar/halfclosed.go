package sidecar

import (
	"fmt"
	"net"
	"os"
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

// closedSockets has the host's sockets in the state finWait1.
type closedSockets struct {
	mu    sync.Mutex
	read  time.Time
	ports map[string]bool // the local and the remote port, in hexadecimal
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
		x.ports = map[string]bool{}
		x.readTable("/proc/net/tcp")
		x.readTable("/proc/net/tcp6")
		x.read = time.Now()
	}
	return x.ports[fmt.Sprintf("%04X%04X", tcp.RemoteAddr().(*net.TCPAddr).Port, tcp.LocalAddr().(*net.TCPAddr).Port)]
}

func (x *closedSockets) readTable(path string) {
	table, _ := os.ReadFile(path) // other systems have none
	for line := range strings.Lines(string(table)) {
		if fields := strings.Fields(line); len(fields) > 3 && fields[3] == finWait1 {
			_, local, _ := strings.Cut(fields[1], ":")
			_, remote, _ := strings.Cut(fields[2], ":")
			x.ports[local+remote] = true
		}
	}
}

// spareUnreadInput ends the writes to an application that has closed its socket during an outage.
func (c *conn) spareUnreadInput() {
	c.mu.Lock()
	unread := c.local && c.in.full && !c.outage.IsZero() && !c.isGone()
	c.mu.Unlock()
	if unread && c.s.closedSockets.hasPeerOf(c.app.Conn) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.out.failed = time.Now()
	}
}
