package sidecar

import (
	"io"
	"net"
	"testing"
	"time"
)

func TestNoHeartbeatDestroysTheUnreadInputOfAClosedSocket(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer l.Close()
	application, err := net.Dial("tcp", l.Addr().String())
	must(err)
	accepted, err := l.Accept()
	must(err)
	s, err := New(Options{URLs: []string{l.Addr().String()}})
	must(err)
	defer s.cancel()
	c := newConn(s, accepted)
	defer c.abort()
	c.login.tuning.Heartbeat = 60
	c.in.full = true
	c.outage = time.Now()
	c.ticker = time.NewTimer(time.Hour)
	must(accepted.(*net.TCPConn).SetReadBuffer(32 << 10))
	must(application.(*net.TCPConn).SetWriteBuffer(1 << 20))
	const size = 200 << 10 // more than the receiver's buffer, and less than the sender's
	must(application.SetDeadline(time.Now().Add(time.Minute)))
	_, err = application.Write(make([]byte, size))
	must(err)
	must(application.Close())
	c.tick()
	c.mu.Lock()
	for c.out.writing {
		c.changed.Wait()
	}
	c.mu.Unlock()
	must(accepted.SetDeadline(time.Now().Add(time.Minute)))
	if got, err := io.Copy(io.Discard, accepted); got != size {
		t.Errorf("%d of %d bytes have arrived: %v", got, size, err)
	}
}
