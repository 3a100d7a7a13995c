package platform

import (
	"net"
	"testing"
)

// The AMQP endpoint and net.Buffers use their fast paths only on a *net.TCPConn.
func TestTheZeroHostReturnsBareTCPConnections(t *testing.T) {
	l, err := Host{}.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dialled, err := Host{}.DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer dialled.Close()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	for _, c := range []net.Conn{dialled, accepted} {
		if _, bare := c.(*net.TCPConn); !bare {
			t.Errorf("the connection is a %T", c)
		}
	}
}
