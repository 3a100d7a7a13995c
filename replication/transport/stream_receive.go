package transport

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"
)

var errNoTransfer = errors.New("the transfer has ended on this node: see its log")

// streamConn is one of the connections over which a snapshot arrives.
type streamConn struct {
	net.Conn
	fr       *frameReader
	replaced chan struct{} // closed when the transfer continues on another connection
}

func (c *streamConn) next() (Frame, error) {
	if err := c.SetReadDeadline(time.Now().Add(stallMax)); err != nil {
		return Frame{}, err
	}
	f, err := c.fr.next()
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return f, err
}

func (c *streamConn) send(f Frame) error {
	if err := c.SetWriteDeadline(time.Now().Add(stallMax)); err != nil {
		return err
	}
	return writeFrame(c.Conn, f)
}

// answer confirms a snapshot if err is nil, and otherwise refuses it.
func (c *streamConn) answer(err error) error {
	if err == nil {
		return c.send(Frame{Kind: kindTaken})
	}
	text := []byte(err.Error())
	return errors.Join(err, c.send(Frame{Kind: kindRefusal, Payload: text[:min(len(text), helloBytes)]}))
}

// transferID identifies the transfer of a snapshot across its connections.
type transferID struct {
	from, group uint64
	header      string
}

// takeStream receives a snapshot or the rest of one, and replies with a confirmation or a refusal.
func (t *Transport) takeStream(conn net.Conn, from uint64, fr *frameReader) error {
	fr.limit = chunkBytes + helloBytes
	c := &streamConn{conn, fr, make(chan struct{})}
	f, err := c.next()
	if err != nil {
		return err
	}
	id := transferID{from, f.Group, string(f.Payload)}
	if f.Kind == kindResume {
		if r, ok := t.transfers.Load(id); ok {
			return r.(*chunkReader).offer(c)
		}
		return c.answer(errNoTransfer)
	}
	if f.Kind != kindStream {
		return errUnexpected
	}
	if err := t.adoptClusterOf(from); err != nil {
		return c.answer(err)
	}
	r := &chunkReader{offers: make(chan *streamConn)}
	r.conn.Store(c)
	r.ctx, r.cancel = context.WithCancel(t.ctx)
	defer r.cancel()
	t.transfers.Store(id, r)
	defer t.transfers.CompareAndDelete(id, r)
	if err = t.opts.Snapshot(t.ctx, from, f.Group, bytes.Clone(f.Payload), r); err == nil {
		_, err = io.Copy(io.Discard, r) // read up to the end frame, without which the stream is truncated
	}
	return r.conn.Load().answer(err)
}

// chunkReader reads a snapshot's bytes from its frames. It returns io.EOF only after the end frame.
type chunkReader struct {
	ctx    context.Context // ends with the transfer
	cancel context.CancelFunc
	conn   atomic.Pointer[streamConn]
	offers chan *streamConn

	received int64
	left     []byte
	done     bool
}

// offer continues the transfer on c, and returns when c is no longer used.
func (r *chunkReader) offer(c *streamConn) error {
	_ = r.conn.Load().Close() // this side may not have noticed its failure
	select {
	case r.offers <- c:
	case <-time.After(stallMax): // the sender has given c up
		return nil
	case <-r.ctx.Done():
		return c.answer(errNoTransfer)
	}
	select {
	case <-c.replaced:
	case <-r.ctx.Done():
	}
	return nil
}

// next returns the next frame, if necessary from a new connection.
func (r *chunkReader) next() (Frame, error) {
	for {
		old := r.conn.Load()
		f, err := old.next()
		if err == nil || r.received < resumeBytes {
			return f, err
		}
		_ = old.Close()
		select {
		case c := <-r.offers:
			r.conn.Store(c)
			close(old.replaced)
			// If the write fails, so does the next read.
			_ = c.send(Frame{Kind: kindResume, Payload: binary.BigEndian.AppendUint64(nil, uint64(r.received))})
		case <-time.After(resumeTimeout):
			return f, err
		case <-r.ctx.Done():
			return f, err
		}
	}
}

// Close ends the transfer, which interrupts a blocked Read. Safe from any goroutine.
func (r *chunkReader) Close() error {
	r.cancel()
	return r.conn.Load().Close()
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.left) == 0 {
		if r.done {
			return 0, io.EOF
		}
		f, err := r.next()
		if err != nil {
			return 0, err
		}
		switch f.Kind {
		case kindChunk:
			r.left = f.Payload
			r.received += int64(len(f.Payload))
		case kindEnd:
			r.done = true
		default:
			return 0, errUnexpected
		}
	}
	n := copy(p, r.left)
	r.left = r.left[n:]
	return n, nil
}
