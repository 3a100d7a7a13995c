package simulation

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/simnet"
)

// A write is the argument of one call of Write on a node's connection.
type write struct {
	node    *Node
	address string // the address that the node has dialled, or on which it listens
	dialled bool
	data    []byte
}

// A message recognises the writes that contain one kind of message. The promise may be nil.
type message func(write) (p promise, found bool)

// trap crashes the first of some processes that sends a message.
type trap struct {
	message message
	spared  atomic.Int64  // the number of messages that may still pass; negative once the trap is spent
	sprung  chan struct{} // closed when the victim is disconnected
	victim  atomic.Pointer[process]
	promise promise // set before sprung is closed
}

// crashAfter calls provoke, and lets a number of messages of the nodes pass. It crashes the node
// that sends the next one, checks that message's promise, and restarts the node at once. It returns
// nil if no message came in time.
func crashAfter(w *World, nodes []*Node, m message, spared int, provoke func()) (victim *Node) {
	t := &trap{message: m, sprung: make(chan struct{})}
	t.spared.Store(int64(spared))
	for _, n := range nodes {
		n.process.trap.Store(t)
		defer n.process.trap.Store(nil)
	}
	provoke()
	select {
	case <-t.sprung:
	case <-time.After(messageTimeout):
	}
	if t.spared.Swap(-1) >= 0 {
		w.Eventf("no node has sent the message")
		return nil
	}
	<-t.sprung
	victim = t.victim.Load().node
	w.Eventf("%s has sent the message", victim.Name)
	victim.Crash()
	if t.promise != nil {
		checkPromise(victim, t.promise)
	}
	victim.Start()
	return victim
}

// spring copies the process's disk, sends the message, and disconnects the process. Other writes of
// the process wait from before the copy, so none of them can promise more than the copy has.
func (t *trap) spring(c *tappedConn, data []byte, promised promise) (int, error) {
	defer close(t.sprung)
	p := c.process
	p.abandoned.Store(true)
	t.victim.Store(p)
	p.lastDisk.CompareAndSwap(nil, p.disk.Restart())
	_ = c.SetWriteDeadline(time.Now().Add(time.Second)) // a closed connection fails below
	written, err := c.Conn.Write(data)
	if err == nil {
		t.promise = promised
	}
	p.abandon(p.host.Crash)
	return written, err
}

// tappedNetwork is a process's network, which shows every write to the process's trap.
type tappedNetwork struct {
	*simnet.Host
	process *process
}

func (n tappedNetwork) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address) // empty for a Unix socket
	if err := n.process.world.awaitDNS(ctx, host); err != nil {
		return nil, err
	}
	c, err := n.Host.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &tappedConn{Conn: c, process: n.process, address: address, dialled: true}, nil
}

func (n tappedNetwork) Listen(network, address string) (net.Listener, error) {
	l, err := n.Host.Listen(network, address)
	if err != nil {
		return nil, err
	}
	return &tappedListener{Listener: l, process: n.process, address: address}, nil
}

type tappedListener struct {
	net.Listener
	process *process
	address string
}

func (l *tappedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &tappedConn{Conn: c, process: l.process, address: l.address}, nil
}

type tappedConn struct {
	net.Conn
	process *process
	address string
	dialled bool
}

func (c *tappedConn) Write(data []byte) (int, error) {
	switch t := c.process.trap.Load(); {
	case t == nil:
	case t.victim.Load() == c.process:
		<-t.sprung
	case !c.process.abandoned.Load():
		promised, found := t.message(write{node: c.process.node, address: c.address, dialled: c.dialled, data: data})
		if !found {
			break
		}
		if left := t.spared.Add(-1); left == -1 {
			return t.spring(c, data, promised)
		}
	}
	written, err := c.Conn.Write(data)
	c.process.world.wiretap.record(c, data[:written])
	return written, err
}

func (c *tappedConn) CloseWrite() error { return c.Conn.(interface{ CloseWrite() error }).CloseWrite() }
