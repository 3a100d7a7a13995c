package simnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/replay"
)

const (
	firstEphemeralPort = 32768
	connectTimeout     = 127 * time.Second // Linux gives up after six retransmissions
)

var loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// Host is one process's access to the network, from its start to its crash.
type Host struct {
	network    *Network
	machine    *machine
	listeners  map[string]*listener // by port, or by the path of a Unix socket
	conns      map[*conn]struct{}
	sendBuffer int
}

var _ platform.Network = (*Host)(nil)

// Host returns the process that runs on a machine. If none does, it turns the machine on and
// starts one.
func (n *Network) Host(name string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	m := n.machine(name)
	if m.host == nil {
		m.host = &Host{network: n, machine: m, sendBuffer: bufferBytes, listeners: map[string]*listener{}, conns: map[*conn]struct{}{}}
		n.changePaths(func() { m.off = false })
	}
	return m.host
}

// SetSendBuffer sets how many bytes each later connection of the process can write before its peer
// has read and acknowledged them.
func (h *Host) SetSendBuffer(bytes int) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.sendBuffer = bytes
}

// Crash ends the process: its peers get resets, and the machine refuses new connections. The
// process's goroutines may still use the Host, but they reach nobody.
func (h *Host) Crash() { h.end(false) }

// PowerOff ends the process without resetting its connections: peers receive nothing until a new
// process starts on the machine.
func (h *Host) PowerOff() { h.end(true) }

func (h *Host) end(off bool) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if h.ended() {
		return
	}
	h.machine.host = nil
	n.changePaths(func() { h.machine.off = off })
	for c := range h.conns {
		if off {
			c.out.discardUnsent()
		}
		c.out.finish(errReset)
		c.fail(syscall.ECONNABORTED)
	}
}

// Sockets describes the listeners and connections that the process has open, in sorted order.
func (h *Host) Sockets() []string {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	var open []string
	for _, l := range h.listeners {
		open = append(open, "listener on "+l.addr.String())
	}
	for c := range h.conns {
		open = append(open, "connection from "+c.local.String()+" to "+c.remote.String())
	}
	slices.Sort(open)
	return open
}

func (h *Host) ended() bool { return h.machine.host != h }

// LookupNetIP implements platform.Network.
func (h *Host) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	ip, err := h.lookup(host)
	if err != nil {
		return nil, err
	}
	return []netip.Addr{ip}, nil
}

func (h *Host) lookup(host string) (netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip, nil
	}
	switch m := h.network.machines[host]; {
	case host == "":
		return netip.IPv4Unspecified(), nil
	case host == "localhost":
		return loopback, nil
	case m != nil:
		return m.ip, nil
	}
	return netip.Addr{}, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

func (h *Host) resolve(address string) (*net.TCPAddr, error) {
	host, service, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.ParseUint(service, 10, 16)
	if err != nil {
		return nil, &net.AddrError{Err: "invalid port", Addr: address}
	}
	ip, err := h.lookup(host)
	if err != nil {
		return nil, err
	}
	return &net.TCPAddr{IP: ip.AsSlice(), Port: int(port)}, nil
}

// machineAt returns the machine that has an address, as this host sees it, or nil.
func (h *Host) machineAt(at *net.TCPAddr) *machine {
	if at.IP.IsLoopback() || at.IP.IsUnspecified() {
		return h.machine
	}
	return h.network.byIP[at.AddrPort().Addr()]
}

func (m *machine) ephemeralPort() int {
	m.lastPort++
	return firstEphemeralPort + int(m.lastPort)%firstEphemeralPort
}

// Listen implements platform.Network.
func (h *Host) Listen(network, address string) (net.Listener, error) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	l := &listener{host: h, key: address, addr: &net.UnixAddr{Net: network, Name: address}}
	if network != "unix" {
		at, err := h.resolve(address)
		if err == nil && h.machineAt(at) != h.machine {
			err = os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)
		}
		if err != nil {
			return nil, &net.OpError{Op: "listen", Net: network, Err: err}
		}
		if at.Port == 0 {
			at.Port = h.machine.ephemeralPort()
		}
		l.key = strconv.Itoa(at.Port)
		l.addr = at
	}
	if h.listeners[l.key] != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: l.addr, Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	}
	h.listeners[l.key] = l
	return l, nil
}

// DialContext implements platform.Network. It takes a round trip, and waits while the network
// between the two machines is cut.
func (h *Host) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return h.DialFrom(ctx, loopback, network, address)
}

// DialFrom is DialContext with the local address that a connection over loopback gets.
func (h *Host) DialFrom(ctx context.Context, from netip.Addr, network, address string) (net.Conn, error) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	var c *conn
	var err error
	if network == "unix" {
		c, err = h.dialUnix(address)
	} else {
		c, err = h.dialTCP(ctx, from, address)
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return c, nil
}

func (h *Host) dialUnix(path string) (*conn, error) {
	l := h.listeners[path]
	if l == nil || h.ended() {
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	return h.connect(l, &net.UnixAddr{Net: "unix"}, l.addr), nil
}

func (h *Host) dialTCP(ctx context.Context, from netip.Addr, address string) (*conn, error) {
	remote, err := h.resolve(address)
	if err != nil {
		return nil, err
	}
	to := h.machineAt(remote)
	if to == nil {
		return nil, os.NewSyscallError("connect", syscall.EHOSTUNREACH)
	}
	if err := h.roundTrip(ctx, to); err != nil {
		return nil, err
	}
	local := &net.TCPAddr{IP: h.machine.ip.AsSlice(), Port: h.machine.ephemeralPort()}
	if remote.IP.IsLoopback() || remote.IP.IsUnspecified() {
		local.IP = from.AsSlice()
		remote.IP = loopback.AsSlice()
	}
	if to.host != nil {
		if l := to.host.listeners[strconv.Itoa(remote.Port)]; l != nil && l.covers(remote.IP) {
			return h.connect(l, local, remote), nil
		}
	}
	return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
}

// roundTrip waits for the simulated time that a packet takes to a machine and back, and longer
// while either direction is cut.
func (h *Host) roundTrip(ctx context.Context, to *machine) error {
	n := h.network
	there := n.path(h.machine, to)
	back := n.path(to, h.machine)
	giveUp := replay.TrueNow().Add(connectTimeout)
	var answered time.Time
	for {
		now := replay.TrueNow()
		if !there.open() || !back.open() {
			answered = time.Time{}
		} else if answered.IsZero() {
			answered = now.Add(there.delay + back.delay)
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case h.ended():
			return os.NewSyscallError("connect", syscall.ENETDOWN)
		case passed(answered, now):
			return nil
		case passed(giveUp, now):
			return os.NewSyscallError("connect", syscall.ETIMEDOUT)
		}
		n.wait(&n.changed, earlier(answered, giveUp), ctx.Done())
	}
}

// connect queues one end of a new connection at a listener, and returns the other.
func (h *Host) connect(l *listener, local, remote net.Addr) *conn {
	near := &conn{host: h, local: local, remote: remote}
	far := &conn{host: l.host, local: remote, remote: local}
	join(near, far)
	join(far, near)
	l.acceptQueue = append(l.acceptQueue, far)
	l.changed.notify()
	return near
}

// listener is a listening socket. After a crash, Accept waits until it is closed.
type listener struct {
	host        *Host
	key         string // in host.listeners
	addr        net.Addr
	acceptQueue []*conn
	closed      bool
	changed     signal
}

func (l *listener) covers(ip net.IP) bool {
	at, ok := l.addr.(*net.TCPAddr)
	return ok && (at.IP.IsUnspecified() || at.IP.Equal(ip))
}

func (l *listener) Accept() (net.Conn, error) {
	n := l.host.network
	n.mu.Lock()
	defer n.mu.Unlock()
	for len(l.acceptQueue) == 0 && !l.closed {
		n.wait(&l.changed, time.Time{}, nil)
	}
	if l.closed {
		return nil, &net.OpError{Op: "accept", Net: l.addr.Network(), Addr: l.addr, Err: net.ErrClosed}
	}
	c := l.acceptQueue[0]
	l.acceptQueue = l.acceptQueue[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.host.network.mu.Lock()
	defer l.host.network.mu.Unlock()
	if l.closed {
		return &net.OpError{Op: "close", Net: l.addr.Network(), Addr: l.addr, Err: net.ErrClosed}
	}
	l.closed = true
	delete(l.host.listeners, l.key)
	for _, c := range l.acceptQueue {
		c.out.finish(errReset)
		c.fail(net.ErrClosed)
	}
	l.acceptQueue = nil
	l.changed.notify()
	return nil
}

func (l *listener) Addr() net.Addr { return l.addr }
