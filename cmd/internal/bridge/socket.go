package bridge

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

// messageBytesMax bounds one message from a source. It is RabbitMQ's upper limit.
const messageBytesMax = 512 << 20

var errClosed = errors.New("the connection is closed")

// socket is the connection under a client of either protocol. Writes are queued and never block,
// so a broker that stops reading stalls no caller; the callers bound how much they queue.
type socket struct {
	conn    net.Conn // nil if there is a carrier
	carrier *share   // nil unless the client has channels of a shared connection
	in      *bufio.Reader
	timeout time.Duration // for a read, 0 for none; it belongs to the reading goroutine

	gone   chan struct{} // closed when the connection has ended
	reason error         // set before gone is closed
	ending sync.Once
	wake   task.Signal
	room   task.Signal

	mu        sync.Mutex
	queued    [][]byte
	beat      []byte // the heartbeat frame
	beatEvery time.Duration
	heldBytes int  // the size of the messages that were read and not yet released
	parting   bool // the connection is closing, so the reader ignores heldBytesMax
}

func newSocket(ctx context.Context, conn net.Conn) *socket {
	s := &socket{conn: conn, gone: make(chan struct{}), wake: task.NewSignal(), room: task.NewSignal()}
	s.in = bufio.NewReaderSize(s, 32<<10)
	go contain(ctx, s.writeQueued)
	go contain(ctx, func() { s.failOnPanic(ctx) })
	return s
}

// connect dials a broker and runs a protocol's handshake within the timeout.
func (w *world) connect(ctx context.Context, p place, by caller, handshake func(*socket) error) error {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout+p.connectTimeout)
	defer cancel()
	conn, err := w.dial(ctx, p, by)
	if err != nil {
		return err
	}
	s := newSocket(ctx, conn)
	defer context.AfterFunc(ctx, func() { s.fail(ctx.Err()) })()
	if err := handshake(s); err != nil {
		s.fail(err)
		return s.reason
	}
	return nil
}

// Read implements io.Reader with the socket's timeout.
func (s *socket) Read(p []byte) (int, error) {
	if s.timeout > 0 {
		_ = s.conn.SetReadDeadline(time.Now().Add(s.timeout)) // a closed connection fails the read
	}
	n, err := s.conn.Read(p)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = fmt.Errorf("the broker has sent no heartbeat for %v", s.timeout)
	case errors.Is(err, io.EOF):
		err = errClosed
	}
	return n, err
}

// take reads n bytes into new memory.
func (s *socket) take(n int) ([]byte, error) {
	b := make([]byte, n)
	_, err := io.ReadFull(s.in, b)
	return b, err
}

// write queues byte slices to be written contiguously. The caller must not change them afterwards.
func (s *socket) write(pieces ...[]byte) {
	if s.carrier != nil {
		s.carrier.carry(pieces...)
		return
	}
	s.mu.Lock()
	s.queued = append(s.queued, pieces...)
	s.mu.Unlock()
	s.wake.Wake()
}

// keepAlive sends frame whenever nothing was written for an interval.
func (s *socket) keepAlive(frame []byte, every time.Duration) {
	s.mu.Lock()
	s.beat = frame
	s.beatEvery = every
	s.mu.Unlock()
	s.wake.Wake()
}

func (s *socket) writeQueued() {
	out := bufio.NewWriterSize(s.conn, 32<<10)
	var idle <-chan time.Time
	for {
		due := false
		select {
		case <-s.gone:
			return
		case <-s.wake:
		case <-idle:
			due = true
		}
		s.mu.Lock()
		pieces := s.queued
		if s.queued = nil; due {
			pieces = append(pieces, s.beat)
		}
		if s.beatEvery > 0 {
			idle = time.After(s.beatEvery)
		}
		s.mu.Unlock()
		for _, p := range pieces {
			_, _ = out.Write(p) // Flush reports the error
		}
		if err := out.Flush(); err != nil {
			// Delay the failure: the reader may still receive the broker's reason for closing.
			time.AfterFunc(partingTimeout, func() { s.fail(err) })
			return
		}
	}
}

// fail ends the connection with an error. Only the error of the first call is kept.
func (s *socket) fail(reason error) {
	s.ending.Do(func() {
		s.reason = reason
		close(s.gone)
		if s.carrier != nil {
			s.carrier.close()
		} else {
			_ = s.conn.Close()
		}
	})
}

// ended is closed when the connection has ended.
func (s *socket) ended() <-chan struct{} { return s.gone }

// why returns the reason why the connection has ended, or nil if it has not.
func (s *socket) why() error {
	select {
	case <-s.gone:
		return s.reason
	default:
		return nil
	}
}

// abort ends the connection as if it were lost: a named session keeps its state for a successor.
func (s *socket) abort() { s.fail(errClosed) }

// closeWith sends a protocol's last frames and waits briefly for the broker to answer.
func (s *socket) closeWith(frames []byte) {
	s.stopHolding()
	s.write(frames)
	select {
	case <-s.gone:
	case <-time.After(partingTimeout):
	}
	s.abort()
}

// stopHolding makes the reading goroutine discard deliveries instead of waiting for memory, so that
// it reaches the broker's replies that follow them.
func (s *socket) stopHolding() {
	s.mu.Lock()
	s.parting = true
	s.mu.Unlock()
	s.room.Wake()
}

// hand passes a received message to the bridge. It then blocks the reading goroutine while the
// bridge has more than heldBytesMax of messages in memory.
func (s *socket) hand(m *parcel, to chan<- *parcel) {
	s.mu.Lock()
	s.heldBytes += m.size
	s.mu.Unlock()
	for {
		s.mu.Lock()
		parting := s.parting
		full := s.heldBytes > heldBytesMax
		s.mu.Unlock()
		if parting || (to == nil && !full) {
			return
		}
		select {
		case to <- m:
			to = nil
		case <-s.room:
		case <-s.gone:
			return
		}
	}
}

// release notes that the bridge no longer keeps a message in memory.
func (s *socket) release(m *parcel) {
	s.mu.Lock()
	s.heldBytes -= m.size
	s.mu.Unlock()
	s.room.Wake()
}

// holds reports whether a message was read and is not yet released.
func (s *socket) holds() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.heldBytes > 0
}

// await returns the next value from c, or an error if the connection or the context ends first.
func await[T any](ctx context.Context, s *socket, c <-chan T) (x T, err error) {
	select {
	case x = <-c:
		return x, nil
	case <-s.gone:
		return x, s.reason
	case <-ctx.Done():
		return x, context.Cause(ctx)
	}
}
