package programs

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

// Forward listens on the address until the test ends, and forwards each connection to the first
// target that accepts it. It returns its own address. It is the load balancer for clients that
// accept only one address.
func Forward(t testing.TB, address string, targets ...string) string {
	t.Helper()
	return forwardUntil(t, &loss{}, address, targets...)
}

// loss discards and counts the bytes from nodes to clients. Connections opened after the loss began
// are unaffected.
type loss struct {
	begun  atomic.Bool
	writes atomic.Int64
}

type answers struct {
	io.Writer
	*loss
}

func (a answers) Write(b []byte) (int, error) {
	if a.begun.Load() {
		a.writes.Add(1)
		return len(b), nil
	}
	return a.Writer.Write(b)
}

// forwardUntil is like Forward, but discards the targets' output once the loss begins.
func forwardUntil(t testing.TB, lost *loss, address string, targets ...string) string {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatalf("forwarding %s: %v", address, err)
	}
	t.Cleanup(func() { _ = l.Close() })
	r := recording(t)
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			go forward(near, targets, r, lost)
		}
	}()
	return l.Addr().String()
}

func forward(near net.Conn, targets []string, r *recorder, lost *loss) {
	defer func() { _ = near.Close() }()
	if lost.begun.Load() {
		lost = &loss{}
	}
	for _, target := range targets {
		far, err := net.DialTimeout("tcp", target, time.Second)
		if err != nil {
			continue
		}
		client := near.RemoteAddr().String()
		go func() {
			r.copy(client+" > "+target, far, near)
			_ = far.Close()
		}()
		r.copy(client+" < "+target, answers{near, lost}, far)
		_ = far.Close()
		return
	}
}
