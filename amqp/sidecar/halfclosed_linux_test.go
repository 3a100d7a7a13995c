package sidecar

import (
	"bytes"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// backlogBytes is more than the receiver's buffer, and less than the sender's.
const backlogBytes = 200 << 10

// connect returns both ends of a connection to a new listener. Other sockets may use the same ports.
func connect(t *testing.T, from, to string) (dialed, accepted *net.TCPConn) {
	shared := func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) })
	}
	l := must(net.Listen("tcp", to))
	defer l.Close()
	dialer := net.Dialer{LocalAddr: must(net.ResolveTCPAddr("tcp", from)), Control: shared}
	dialed = must(dialer.Dial("tcp", l.Addr().String())).(*net.TCPConn)
	accepted = must(l.Accept()).(*net.TCPConn)
	t.Cleanup(func() {
		_ = dialed.Close()
		_ = accepted.Close()
	})
	return dialed, accepted
}

func closeWithBacklog(t *testing.T, sender, receiver *net.TCPConn) {
	_ = receiver.SetReadBuffer(32 << 10) // the write would block, or the test find no closed socket
	_ = sender.SetWriteBuffer(1 << 20)
	_ = sender.SetDeadline(time.Now().Add(time.Minute))
	must(sender.Write(make([]byte, backlogBytes)))
	if err := sender.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyTheApplicationsOwnSocketCountsAsClosed(t *testing.T) {
	living, served := connect(t, "127.0.0.1:0", "127.0.0.1:0")
	_, localPort, _ := net.SplitHostPort(living.LocalAddr().String())
	_, remotePort, _ := net.SplitHostPort(living.RemoteAddr().String())
	link, node := connect(t, "127.0.0.3:"+localPort, "127.0.0.2:"+remotePort)
	closeWithBacklog(t, link, node)
	var x closedSockets
	if x.hasPeerOf(served) || !x.hasPeerOf(node) {
		t.Errorf("the living application counts as closed: %v; the closed socket: %v", x.hasPeerOf(served), x.hasPeerOf(node))
	}
}

func TestTheKernelsAddressesAreRead(t *testing.T) {
	if got := parseEnd("0000000000000000FFFF00007F7F7F7F:1628").Port(); got != 5672 {
		t.Errorf("the port is %d", got)
	}
	sender, receiver := connect(t, "127.0.0.1:0", ":0") // the listener has both families, if the host has them
	closeWithBacklog(t, receiver, sender)
	if !new(closedSockets).hasPeerOf(sender) {
		t.Errorf("%v does not count as closed", receiver.LocalAddr())
	}
}

// stoppedConn returns an open connection that has no node, and has taken a window of input.
func stoppedConn(t *testing.T, nc net.Conn, input []byte) *conn {
	s := must(New(Options{URLs: []string{"127.0.0.1:1"}}))
	t.Cleanup(s.cancel)
	s.shared.Sizes.Window = 1
	c := newApplicationConn(newApplication(s, nc))
	c.pass(state.Opened{Peer: state.Peer{Heartbeat: time.Nanosecond}})
	c.pass(&state.Received{Bytes: input})
	c.pass(state.Interrupted{Since: time.Now()})
	return c
}

func TestNoHeartbeatDestroysTheUnreadInputOfAClosedSocket(t *testing.T) {
	application, accepted := connect(t, "127.0.0.1:0", "127.0.0.1:0")
	c := stoppedConn(t, accepted, wire.AppendMethod(nil, 1, &wire.ChannelOpen{}))
	closeWithBacklog(t, application, accepted)
	c.spareUnreadInput()
	c.pass(state.Tick{})
	c.await(func(x state.Status) bool { return !x.Writing })
	_ = accepted.SetDeadline(time.Now().Add(time.Minute))
	if got, err := io.Copy(new(bytes.Buffer), accepted); got != backlogBytes {
		t.Errorf("%d of %d bytes have arrived: %v", got, backlogBytes, err)
	}
}

func TestAnAutoAckConsumersSocketLingers(t *testing.T) {
	for _, noAck := range []bool{false, true} {
		accepted, _ := net.Pipe()
		c := stoppedConn(t, accepted, wire.AppendMethod(nil, 1, &wire.BasicConsume{Queue: "q", NoAck: noAck}))
		if c.app.closer.Enabled() != noAck {
			t.Errorf("with no-ack %v, the socket lingers: %v", noAck, !noAck)
		}
	}
}
