package websocket

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/gobwas/ws"
)

const (
	// controlTimeout is the time in which a client must take a pong or a close frame.
	controlTimeout = 10 * time.Second
	// closeTimeout is the time that Close spends on its close frame.
	closeTimeout = 10 * time.Millisecond
	// joinBytes is the size up to which a payload is copied behind its header, to save a TLS record.
	joinBytes = 4 << 10
)

// Conn reads the payloads of a client's messages as one stream, and writes a message for each
// Write.
type Conn struct {
	net.Conn
	peer                   net.Addr
	refusesText, sendsText bool

	in     *bufio.Reader
	state  ws.State
	frame  ws.Header // of the current frame
	offset int64     // bytes of its payload that were read
	text   textCheck // of the current message
	ended  error     // the result of all further reads

	writing chan struct{}            // has an element while a frame is written
	closed  bool                     // no further frame may be written; guarded by writing
	control atomic.Pointer[ws.Frame] // a pong or a close frame that waits for the current write
}

// Transport returns the TCP or TLS connection that carries the frames.
func (c *Conn) Transport() net.Conn { return c.Conn }

// RemoteAddr returns the client's address. That is 0.0.0.0 for a request over loopback that a proxy has passed on, or
// whose page has not come from a loopback address.
func (c *Conn) RemoteAddr() net.Addr { return c.peer }

// Read blocks until it has some payload, and then adds the frames that have already arrived.
func (c *Conn) Read(b []byte) (n int, err error) {
	for err == nil && n < len(b) && (n == 0 || c.hasInput()) {
		switch {
		case c.ended != nil:
			err = c.ended
		case c.frame.OpCode.IsControl():
			err = c.readControl()
		case c.offset == c.frame.Length:
			err = c.readHeader()
		default:
			var more int
			more, err = c.readData(b[n:])
			n += more
		}
	}
	return n, err
}

// hasInput reports whether the next step of Read is known not to block.
func (c *Conn) hasInput() bool {
	return !c.frame.OpCode.IsControl() && c.in.Buffered() >= ws.MaxHeaderSize
}

// readData reads some payload of a message. It returns none of the bytes if they are invalid text.
func (c *Conn) readData(b []byte) (int, error) {
	n, err := c.readPayload(b)
	if !c.text.accepts(b[:n], c.frame.Fin && c.offset == c.frame.Length) {
		return 0, c.fail(ws.StatusInvalidFramePayloadData, errInvalidText)
	}
	return n, err
}

func (c *Conn) readPayload(b []byte) (int, error) {
	n, err := c.in.Read(b[:min(int64(len(b)), c.frame.Length-c.offset)])
	ws.Cipher(b[:n], c.frame.Mask, int(c.offset%int64(len(c.frame.Mask))))
	c.offset += int64(n)
	return n, err
}

// readHeader consumes a header only when it is complete, so that a deadline loses none of it.
func (c *Conn) readHeader() error {
	for need := ws.MinHeaderSize; ; need++ {
		b, err := c.in.Peek(max(need, c.in.Buffered()))
		if err != nil {
			return err
		}
		rest := bytes.NewReader(b)
		h, err := ws.ReadHeader(rest)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			continue
		}
		if err != nil {
			return c.fail(ws.StatusProtocolError, err)
		}
		_, _ = c.in.Discard(len(b) - rest.Len()) // the bytes are buffered
		return c.beginFrame(h)
	}
}

func (c *Conn) beginFrame(h ws.Header) error {
	switch err := ws.CheckHeader(h, c.state); {
	case err != nil:
		return c.fail(ws.StatusProtocolError, err)
	case h.OpCode == ws.OpText && c.refusesText:
		return c.fail(ws.StatusUnsupportedData, errors.New("this protocol needs binary messages"))
	case h.OpCode.IsControl():
	case h.Fin:
		c.state = c.state.Clear(ws.StateFragmented)
	default:
		c.state = c.state.Set(ws.StateFragmented)
	}
	switch {
	case h.OpCode == ws.OpText, h.OpCode == ws.OpBinary:
		c.text = textCheck{on: h.OpCode == ws.OpText}
	case h.OpCode == ws.OpContinuation && h.Length == 0 && !c.text.accepts(nil, h.Fin):
		return c.fail(ws.StatusInvalidFramePayloadData, errInvalidText)
	}
	c.frame = h
	c.offset = 0
	return nil
}

func (c *Conn) readControl() error {
	if _, err := c.in.Peek(int(c.frame.Length)); err != nil {
		return err
	}
	payload := make([]byte, c.frame.Length)
	_, _ = c.readPayload(payload) // the bytes are buffered
	kind := c.frame.OpCode
	c.frame.OpCode = ws.OpContinuation // the frame is consumed
	switch kind {
	case ws.OpPing:
		c.ended = c.sendControl(ws.NewPongFrame(payload), controlTimeout)
	case ws.OpClose:
		if code, err := checkClose(payload); err != nil {
			return c.fail(code, err)
		}
		_ = c.CloseWrite() // the client need not wait for the reply
		c.ended = io.EOF
	}
	return c.ended
}

// fail tells the client why its input is refused, and ends the reading.
func (c *Conn) fail(code ws.StatusCode, cause error) error {
	_ = c.sendControl(closeFrame(code, cause.Error()), controlTimeout) // the connection ends anyway
	c.ended = fmt.Errorf("invalid WebSocket frame: %w", cause)
	return c.ended
}

func closeFrame(code ws.StatusCode, reason string) ws.Frame {
	return ws.NewCloseFrame(ws.NewCloseFrameBody(code, reason))
}

// Write sends b as one message.
func (c *Conn) Write(b []byte) (int, error) {
	frame := ws.NewBinaryFrame(b)
	if c.sendsText && utf8.Valid(b) {
		frame = ws.NewTextFrame(b)
	}
	c.writing <- struct{}{}
	err := c.writeFrame(frame)
	<-c.writing
	if err != nil {
		return 0, err
	}
	return len(b), c.flushControl(controlTimeout)
}

// writeFrame requires that the caller holds c.writing.
func (c *Conn) writeFrame(f ws.Frame) error {
	if c.closed {
		return net.ErrClosed
	}
	joined := min(len(f.Payload), joinBytes)
	start := bytes.NewBuffer(make([]byte, 0, ws.MaxHeaderSize+joined))
	_ = ws.WriteHeader(start, f.Header) // a Buffer does not fail
	start.Write(f.Payload[:joined])
	_, err := c.Conn.Write(start.Bytes())
	if err == nil && joined < len(f.Payload) {
		_, err = c.Conn.Write(f.Payload[joined:])
	}
	c.closed = err != nil || f.Header.OpCode == ws.OpClose
	return err
}

// sendControl writes a control frame, or leaves it to a Write that is in progress. So a client that
// reads slowly is still read.
func (c *Conn) sendControl(f ws.Frame, timeout time.Duration) error {
	c.control.Store(&f)
	return c.flushControl(timeout)
}

func (c *Conn) flushControl(timeout time.Duration) (err error) {
	for err == nil && c.control.Load() != nil {
		select {
		case c.writing <- struct{}{}:
		default:
			return nil
		}
		if f := c.control.Swap(nil); f != nil && !c.closed {
			_ = c.SetWriteDeadline(time.Now().Add(timeout))
			err = c.writeFrame(*f)
			_ = c.SetWriteDeadline(time.Time{})
		}
		<-c.writing
	}
	return err
}

// CloseWrite sends a close frame.
func (c *Conn) CloseWrite() error {
	return c.sendControl(closeFrame(ws.StatusNormalClosure, ""), controlTimeout)
}

// Close sends a close frame if that is possible at once, and closes the socket.
func (c *Conn) Close() error {
	_ = c.sendControl(closeFrame(ws.StatusNormalClosure, ""), closeTimeout)
	return c.Conn.Close()
}
