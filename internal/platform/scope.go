package platform

import (
	"context"
	"net"
)

// Until returns a host whose outgoing connections and pending dials end with ctx. An HTTP client
// cannot promise that by itself: it finishes the dials of cancelled requests, and it keeps the
// connection of a request that follows CloseIdleConnections.
func (h Host) Until(ctx context.Context) Host {
	h.Network = scopedNetwork{h.network(), ctx}
	return h
}

type scopedNetwork struct {
	Network
	scope context.Context
}

func (s scopedNetwork) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if s.scope.Err() != nil {
		return nil, net.ErrClosed
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.scope, cancel)()
	conn, err := s.Network.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &scopedConn{conn, context.AfterFunc(s.scope, func() { _ = conn.Close() })}, nil
}

type scopedConn struct {
	net.Conn
	leaveScope func() bool
}

func (c *scopedConn) Close() error {
	c.leaveScope()
	return c.Conn.Close()
}
