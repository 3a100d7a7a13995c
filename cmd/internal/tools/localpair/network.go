package localpair

import (
	"context"
	"net"

	"github.com/understudy-mq/understudy/internal/platform"
)

// NetworkUntil returns a network whose listeners and connections are closed when alive ends. To others, a node
// in this process then seems to have crashed.
func NetworkUntil(alive context.Context) platform.Network { return mortalNetwork{alive: alive} }

type mortalNetwork struct {
	platform.System
	alive context.Context
}

func (m mortalNetwork) Listen(network, address string) (net.Listener, error) {
	l, err := m.System.Listen(network, address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(m.alive, func() { _ = l.Close() })
	return mortalListener{l, m}, nil
}

func (m mortalNetwork) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if m.alive.Err() != nil {
		return nil, net.ErrClosed
	}
	return m.adopt(m.System.DialContext(ctx, network, address))
}

func (m mortalNetwork) adopt(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return &mortalConn{c, m.alive, context.AfterFunc(m.alive, func() { _ = c.Close() })}, nil
}

type mortalListener struct {
	net.Listener
	network mortalNetwork
}

func (l mortalListener) Accept() (net.Conn, error) { return l.network.adopt(l.Listener.Accept()) }

type mortalConn struct {
	net.Conn
	alive   context.Context
	release func() bool
}

func (c *mortalConn) Write(b []byte) (int, error) {
	if c.alive.Err() != nil { // the socket is closed a moment later
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

func (c *mortalConn) Close() error {
	c.release()
	return c.Conn.Close()
}
