package bridge

import (
	"net"
	"sync"
)

// sockets tracks open connections, so that a migration can find its own in a listing that has no client properties.
type sockets struct{ vhosts sync.Map } // by *tracked

type tracked struct {
	net.Conn
	in *sockets
}

func (s *sockets) add(nc net.Conn, vhost string) net.Conn {
	t := &tracked{nc, s}
	s.vhosts.Store(t, vhost)
	return t
}

// Close implements net.Conn.
func (t *tracked) Close() error {
	t.in.vhosts.Delete(t)
	return t.Conn.Close()
}

// LocalAddresses returns the addresses from which this Broker and its copies are connected to the vhost.
func (b Broker) LocalAddresses() (addresses []string) {
	if b.by.sockets == nil {
		return nil
	}
	b.by.sockets.vhosts.Range(func(t, vhost any) bool {
		if vhost == b.at.vhostOr(b.by.vhost) {
			addresses = append(addresses, t.(*tracked).LocalAddr().String())
		}
		return true
	})
	return addresses
}
