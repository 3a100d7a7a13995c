package process

import (
	"net"
	"testing"
)

func TestShutDownSocketsEndsConnectionsAndListeners(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	served, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer served.Close() // the socket stays open, as in a process that cannot exit
	ShutDownSockets()
	if _, err := served.Write([]byte("x")); err == nil {
		t.Error("a client is still served")
	}
	if again, err := net.Dial("tcp", l.Addr().String()); err == nil {
		again.Close()
		t.Error("the port takes another client")
	}
}
