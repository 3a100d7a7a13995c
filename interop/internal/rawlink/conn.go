package rawlink

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"sync"
	"time"
)

// frameBytesMax is the maximum frame size that the client announces.
const frameBytesMax = 128 << 10

// windowMax is the session's window in either direction: large enough never to matter.
const windowMax = 1 << 30

// Conn is a connection with a session and a link.
type Conn struct {
	nc  net.Conn
	r   *bufio.Reader
	buf []byte // the last frame

	mu     sync.Mutex // guards the state that the writer and the reader share
	w      *bufio.Writer
	moved  *sync.Cond
	limit  uint32 // deliveries that may be sent in all
	failed error

	settled  uint32 // settled publishes on a sending link, or deliveries on a receiving link
	received uint32 // deliveries
	prefetch uint32
}

// Dial connects to an amqp:// URL of the vhost / and begins a session.
func Dial(amqpURL string) (*Conn, error) {
	u, err := url.Parse(amqpURL)
	if err != nil {
		return nil, fmt.Errorf("dial: %w", err)
	}
	nc, err := net.DialTimeout("tcp", u.Host, 10*time.Second)
	if err != nil {
		return nil, fmt.Errorf("dial: %w", err)
	}
	c := newConn(nc)
	if err := c.shakeHands(u); err != nil {
		return nil, errors.Join(fmt.Errorf("dial %s: %w", u.Host, err), nc.Close())
	}
	return c, nil
}

func newConn(nc net.Conn) *Conn {
	c := &Conn{nc: nc, r: bufio.NewReaderSize(nc, 256<<10), w: bufio.NewWriterSize(nc, 64<<10)}
	c.moved = sync.NewCond(&c.mu)
	return c
}

func (c *Conn) shakeHands(u *url.URL) error {
	password, _ := u.User.Password()
	if err := c.protocol("AMQP\x03\x01\x00\x00"); err != nil {
		return err
	}
	c.send(1, composite(nil, saslInit, symbol("PLAIN"), binaryOf("\x00"+u.User.Username()+"\x00"+password)))
	if _, err := c.expect(saslMechanisms); err != nil {
		return err
	}
	outcome, err := c.expect(saslOutcome)
	if code, _ := outcome.number(); err != nil || code != 0 {
		return errors.Join(err, fmt.Errorf("the login is answered with code %d", code))
	}
	if err := c.protocol("AMQP\x00\x01\x00\x00"); err != nil {
		return err
	}
	c.send(0, composite(nil, open, text("rawlink"), text("vhost:/"), uint32Of(frameBytesMax)))
	c.send(0, composite(nil, begin, null, uint32Of(0), uint32Of(windowMax), uint32Of(windowMax)))
	_, err = c.expect(begin)
	return err
}

func (c *Conn) protocol(header string) error {
	if _, err := c.w.WriteString(header); err != nil {
		return err
	}
	if err := c.Flush(); err != nil {
		return err
	}
	answer := make([]byte, len(header))
	if _, err := io.ReadFull(c.r, answer); err != nil || string(answer) != header {
		return errors.Join(err, fmt.Errorf("%q is answered with %q", header, answer))
	}
	return nil
}

// Close aborts the connection.
func (c *Conn) Close() error { return c.nc.Close() }

// Leave sends what is buffered and a close, and waits for the broker's close. It returns the error
// in that close, if there is one.
func (c *Conn) Leave() error {
	c.send(0, composite(nil, closing, null))
	if err := c.Flush(); err != nil {
		return err
	}
	for {
		performative, f, _, err := c.frame()
		if performative == closing {
			if _, refusal := f.next(); len(refusal) == 0 {
				return nil
			}
		}
		if err != nil {
			return err
		}
	}
}

// Flush sends what is buffered.
func (c *Conn) Flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.w.Flush()
}

// Pending reports whether more input is buffered, in which case the caller may delay its ack.
func (c *Conn) Pending() bool { return c.r.Buffered() > 0 }

// send buffers a frame; an error of the buffer comes with the next Flush.
func (c *Conn) send(kind byte, body []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _ = c.w.Write(frameOf(kind, body))
}

func frameOf(kind byte, body []byte) []byte {
	return append(append(binary.BigEndian.AppendUint32(nil, uint32(8+len(body))), 2, kind, 0, 0), body...)
}

// expect flushes and reads until a performative comes.
func (c *Conn) expect(want byte) (fields, error) {
	if err := c.Flush(); err != nil {
		return fields{}, err
	}
	for {
		got, f, _, err := c.frame()
		if err != nil || got == want {
			return f, err
		}
	}
}

// frame reads the next performative and its payload, which are valid until the next call. A detach,
// end or close from the broker is an error.
func (c *Conn) frame() (performative byte, f fields, payload []byte, err error) {
	for {
		head, err := c.r.Peek(4)
		if err != nil {
			return 0, f, nil, err
		}
		size := int(binary.BigEndian.Uint32(head))
		if size < 8 || size > frameBytesMax {
			return 0, f, nil, fmt.Errorf("a frame of %d octets", size)
		}
		if cap(c.buf) < size {
			c.buf = make([]byte, max(size, 4096))
		}
		b := c.buf[:size]
		if _, err := io.ReadFull(c.r, b); err != nil {
			return 0, f, nil, err
		}
		if size == 8 {
			continue // an empty frame is a heartbeat
		}
		performative, f, payload, err = fieldsOf(b[8:])
		switch {
		case err != nil:
		case performative == detach:
			f.skip(2)
			err = broken("the link is detached", f)
		case performative == end, performative == closing:
			err = broken("the session or the connection is ended", f)
		case performative == flow:
			c.granted(f)
		}
		return performative, f, payload, err
	}
}

// broken converts a performative's error field to an error.
func broken(what string, f fields) error {
	_, value := f.next()
	if len(value) < 3 {
		return errors.New(what)
	}
	_, f, _, err := fieldsOf(append([]byte{0}, value...))
	_, condition := f.next()
	_, description := f.next()
	return errors.Join(fmt.Errorf("%s: %s %s", what, condition, description), err)
}
