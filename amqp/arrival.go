package amqp

import (
	"io"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/internal/crowd"
	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/limits"
)

// arrivalsMax limits the connections that are in their handshake or wait for it. Each that waits
// takes a goroutine. The value exceeds the ports from which one Linux host connects by default.
const arrivalsMax = 32_768

// arrival is a connection that is not open yet. It belongs to the connection's reading goroutine.
type arrival struct {
	place *fair.Place
	turn  *fair.Turn // nil until the client has sent a byte
}

// end frees the connection's place and turn. Further calls do nothing.
func (a *arrival) end() {
	if a.place != nil {
		a.place.Leave()
		a.turn.Release()
		*a = arrival{}
	}
}

// accepted is a connection that has no goroutine yet.
type accepted struct {
	server  *Server
	socket  net.Conn
	port    *servedPort
	arrival *arrival
	waiter  crowd.Waiter
}

// Wake implements crowd.Waker.
func (x *accepted) Wake() { go x.server.serve(x.socket, x.port, x.arrival) }

// hasRoomFor reports whether a new connection may wait for its handshake. It may close another
// connection for that.
func (s *Server) hasRoomFor(nc net.Conn) bool {
	if s.arrivals.Len() < arrivalsMax {
		return true
	}
	s.reportCrowd(nc)
	return s.displace(nc.RemoteAddr())
}

// displace closes a connection that is not open yet in favour of a newcomer, and reports whether it
// has found one. The socket stops counting at once, although its goroutine ends later.
func (s *Server) displace(newcomer net.Addr) bool {
	closed := s.arrivals.Displace(newcomer)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sockets, closed)
	return closed != nil
}

func (s *Server) reportCrowd(nc net.Conn) {
	limits.Handshakes.Report(s.opts.Logger, "the port "+nc.LocalAddr().String())
}

// awaitTurn waits for a client's first byte, and then for its turn to begin the handshake. It returns
// how long the client was silent. It also returns after the timeout, or when the socket is closed;
// the handshake then fails at its first read.
func (s *Server) awaitTurn(a *arrival, socket net.Conn, client net.Addr, timeout time.Duration) (silent time.Duration) {
	from := fair.SourceOf(client)
	a.place.SetSource(from)
	began := time.Now()
	_ = socket.SetReadDeadline(began.Add(timeout))
	err := awaitInput(socket)
	_ = socket.SetReadDeadline(time.Time{})
	silent = time.Since(began)
	if err != nil {
		return silent
	}
	a.place.SetBusy()
	a.turn = s.handshakes.AskRevocable(from, a.place.Evict)
	if !a.turn.Granted() {
		s.reportCrowd(socket)
		a.turn.Wait(a.place.Evicted())
	}
	// While all turns are taken, passing the gate causes no work. Before the turn, it would let a whole storm through.
	s.gate.Wait(from, a.place.Evicted())
	return silent
}

// awaitInput waits until a socket has input, and leaves that unread. It returns at once for a
// connection within the process.
func awaitInput(nc net.Conn) error {
	switch socket := nc.(type) {
	case syscall.Conn:
		return peek(socket)
	case interface{ AwaitInput() error }: // a simulated socket
		return socket.AwaitInput()
	}
	return nil
}

func peek(socket syscall.Conn) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var n int
	var failure error
	err = raw.Read(func(fd uintptr) (done bool) {
		var first [1]byte
		for failure = unix.EINTR; failure == unix.EINTR; {
			n, _, failure = unix.Recvfrom(int(fd), first[:], unix.MSG_PEEK)
		}
		return failure != unix.EAGAIN
	})
	if err == nil && n == 0 && failure == nil {
		return io.EOF
	}
	return err
}
