package linger

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// closedWithBacklog returns a client whose connection was closed with written bytes that its host does not have yet.
func closedWithBacklog(t *testing.T) (client net.Conn, written int) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err = net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	for backlog := 0; backlog < 1<<20; Control(server, func(fd int) { backlog = unacknowledgedBytes(fd) }) {
		_ = server.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		n, err := server.Write(make([]byte, 64<<10))
		written += n
		if err != nil && written > 0 { // the buffers are full
			break
		}
	}
	var c Closer
	c.Enable()
	if err := c.Close(server, server); err != nil {
		t.Fatal(err)
	}
	_ = client.SetDeadline(time.Now().Add(time.Minute))
	return client, written
}

func TestAHeartbeatDestroysNoOutput(t *testing.T) {
	client, written := closedWithBacklog(t)
	if _, err := client.Write([]byte("\n")); err != nil {
		t.Fatal(err)
	}
	if n, _ := io.Copy(io.Discard, client); int(n) != written {
		t.Errorf("the client has %d of %d bytes", n, written)
	}
}

func TestAClientThatOnlyWritesLearnsOfTheClose(t *testing.T) {
	client, _ := closedWithBacklog(t)
	var err error
	for err == nil {
		_, err = client.Write(make([]byte, 4096))
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("its writes are still accepted")
	}
}
