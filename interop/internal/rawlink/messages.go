package rawlink

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

// Publisher publishes durable messages of one size to one queue.
type Publisher struct {
	conn  *Conn
	frame []byte // transfer, header and body, of which only the body and the ids change
	body  []byte // the body's place in frame
	id    int    // the offset of the delivery id in frame; the tag follows it
	sent  uint32
}

// idAt is the offset of the delivery id in a transfer frame: after the frame header, the list
// header and the handle.
const idAt = 8 + 12 + 5 + 1

func transferHead() []byte {
	return composite(nil, transfer, uint32Of(0), uint32Of(0), binaryOf("0000"), uint32Of(0), boolean(false))
}

// Publisher attaches the link and prepares the frame.
func (c *Conn) Publisher(queue string, bodyBytes int) (*Publisher, error) {
	if bodyBytes > frameBytesMax-256 {
		return nil, fmt.Errorf("publisher: a body of %d bytes does not fit a frame", bodyBytes)
	}
	c.send(0, composite(nil, attach, text("out"), uint32Of(0), boolean(false), ubyte(0), ubyte(0),
		composite(nil, source), composite(nil, target, text("/queues/"+queue)), null, null, uint32Of(0)))
	if _, err := c.expect(flow); err != nil {
		return nil, err
	}
	f := composite(transferHead(), header, boolean(true))
	f = binary.BigEndian.AppendUint32(append(f, 0x00, 0x53, data, 0xb0), uint32(bodyBytes))
	f = frameOf(0, append(f, make([]byte, bodyBytes)...))
	return &Publisher{conn: c, frame: f, body: f[len(f)-bodyBytes:], id: idAt}, nil
}

// Body is where the next message's body is to be written.
func (p *Publisher) Body() []byte { return p.body }

// Publish waits for credit, and buffers a message with the current content of Body. Conn.Flush
// sends any buffered messages.
func (p *Publisher) Publish() error {
	binary.BigEndian.PutUint32(p.frame[p.id:], p.sent)
	binary.BigEndian.PutUint32(p.frame[p.id+4+2:], p.sent)
	c := p.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	for p.sent == c.limit && c.failed == nil {
		if err := c.w.Flush(); err != nil {
			return err
		}
		c.moved.Wait()
	}
	if c.failed != nil {
		return c.failed
	}
	p.sent++
	_, err := c.w.Write(p.frame)
	return err
}

// granted reads how much may be sent: the link's credit, or the session's window where that is
// less.
func (c *Conn) granted(f fields) {
	next, _ := f.number()
	window, _ := f.number()
	f.skip(2)
	if _, ofLink := f.number(); !ofLink {
		return
	}
	count, _ := f.number()
	credit, _ := f.number()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit = min(count+credit, next+window)
	c.moved.Broadcast()
}

// Confirm reads the next disposition, and returns the number of the last publish that it covers,
// counted from 1. All earlier publishes are then accepted too. Any other outcome, or one out of
// order, is an error.
func (c *Conn) Confirm() (tag uint64, multiple bool, err error) {
	defer func() {
		if err != nil {
			c.fail(err)
		}
	}()
	for {
		performative, f, _, err := c.frame()
		if err != nil {
			return 0, false, err
		}
		if performative != disposition {
			continue
		}
		f.skip(1)
		first, _ := f.number()
		last, many := f.number()
		if !many {
			last = first
		}
		f.skip(1)
		if _, state := f.next(); len(state) < 2 || state[1] != accepted {
			return 0, false, fmt.Errorf("publishes %d to %d are answered with state %x", first, last, state)
		}
		if first != c.settled {
			return 0, false, fmt.Errorf("publish %d is answered where %d is due", first, c.settled)
		}
		c.settled = last + 1
		return uint64(c.settled), true, nil
	}
}

// fail records an error, and wakes a publisher that waits for credit.
func (c *Conn) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failed = err
	c.moved.Broadcast()
}

// Consume attaches a receiving link with manual settlement. Ack replenishes its credit.
func (c *Conn) Consume(queue string, prefetch int) error {
	c.send(0, composite(nil, attach, text("in"), uint32Of(0), boolean(true), ubyte(0), ubyte(0),
		composite(nil, source, text("/queues/"+queue)), composite(nil, target)))
	if _, err := c.expect(attach); err != nil {
		return err
	}
	c.prefetch = uint32(prefetch)
	c.mu.Lock()
	c.grant(0)
	c.mu.Unlock()
	return c.Flush()
}

// grant buffers a flow frame that allows prefetch deliveries beyond the settled ones.
func (c *Conn) grant(settled uint32) {
	_, _ = c.w.Write(frameOf(0, composite(nil, flow, uint32Of(settled), uint32Of(windowMax), uint32Of(0), uint32Of(windowMax),
		uint32Of(0), uint32Of(settled), uint32Of(c.prefetch))))
}

// Next reads the next delivery. Its tag is its id in the session, counted from 1.
func (c *Conn) Next() (rawclient.Delivery, error) {
	for {
		performative, f, payload, err := c.frame()
		if err != nil {
			return rawclient.Delivery{}, err
		}
		if performative != transfer {
			continue
		}
		f.skip(1)
		if id, _ := f.number(); id != c.received {
			return rawclient.Delivery{}, fmt.Errorf("delivery %d comes where %d is due", id, c.received)
		}
		c.received++
		for len(payload) > 0 {
			section, f, rest, err := fieldsOf(payload)
			if err != nil {
				return rawclient.Delivery{}, err
			}
			if section == data {
				return rawclient.Delivery{Tag: uint64(c.received), Body: f.rest}, nil
			}
			payload = rest
		}
		return rawclient.Delivery{}, errors.New("a message without data")
	}
}

// Ack buffers an acceptance of a delivery, and of all before it if multiple, and gives credit for
// as many; Flush sends it.
func (c *Conn) Ack(tag uint64, multiple bool) {
	first, last := uint32(tag-1), uint32(tag-1)
	if multiple {
		first = c.settled
	}
	c.settled = uint32(tag)
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _ = c.w.Write(frameOf(0,
		composite(nil, disposition, boolean(true), uint32Of(first), uint32Of(last), boolean(true), composite(nil, accepted))))
	c.grant(uint32(tag))
}
