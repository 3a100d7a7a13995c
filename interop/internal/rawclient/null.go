package rawclient

import (
	"bufio"
	"encoding/binary"
	"net"
	"slices"
	"sync"
)

// ServeNull runs a broker that stores nothing, until the listener is closed. It confirms each
// message at once and sends it to its queue's newest consumer, ignoring prefetch. Every named
// exchange routes to all queues. Only channel 1 is supported.
func ServeNull(l net.Listener) error {
	return ServeStored(l, nil)
}

// ServeStored runs a minimal broker for benchmarks, whose confirms wait for the function store.
// Store copies the messages before it returns, and calls the confirm functions in order. A nil
// store confirms at once.
func ServeStored(l net.Listener, store func(messages []byte, confirm func())) error {
	var queues sync.Map // maps a queue's name to its *nullConsumer
	for {
		nc, err := l.Accept()
		if err != nil {
			return err
		}
		c := &nullConn{
			Conn:   Conn{nc: nc, r: bufio.NewReaderSize(nc, 32<<10), w: bufio.NewWriterSize(nc, 32<<10)},
			queues: &queues,
			store:  store,
		}
		go c.serve()
	}
}

type nullConsumer struct {
	conn *nullConn
	tag  []byte // the encoded consumer tag
}

// nullConn is the server's end of a connection to the broker that stores nothing.
type nullConn struct {
	Conn
	queues *sync.Map
	store  func(messages []byte, confirm func())

	unstored             []byte
	published, confirmed uint64
	unflushed            []*nullConn // consumer connections with deliveries buffered by this connection

	mu        sync.Mutex // guards w too
	delivered uint64
}

// nullAnswers are the constant replies, by request.
var nullAnswers = map[method][]byte{
	connStartOk:   AppendCall(nil, 0, "connection.tune", 1, frameBytesMax),
	connOpen:      AppendCall(nil, 0, "connection.open-ok"),
	chanOpen:      AppendCall(nil, 1, "channel.open-ok"),
	basicQos:      AppendCall(nil, 1, "basic.qos-ok"),
	confirmSelect: AppendCall(nil, 1, "confirm.select-ok"),
}

func (c *nullConn) serve() {
	defer c.Close()
	_, err := c.r.Discard(len("AMQP0091"))
	c.answer(AppendCall(nil, 0, "connection.start", 0, 9, Table{}, "PLAIN", "en_US"))
	for err == nil {
		if !c.Pending() {
			c.flush()
		}
		var kind byte
		var p []byte
		if kind, p, err = c.frame(); kind == frameHeartbeat {
			c.answer(AppendFrame(nil, frameHeartbeat, 0, nil))
		}
		if err != nil || kind != frameMethod {
			continue
		}
		switch m := methodOf(p); {
		case m == basicPublish:
			err = c.publish(&cursor{b: p[6:]})
		case m == basicConsume:
			c.consume(&Event{Arguments: decode(&cursor{b: p[4:]}, layouts["basic.consume"].arguments)})
		case nullAnswers[m] != nil:
			c.answer(nullAnswers[m])
		}
	}
}

func (c *nullConn) consume(e *Event) {
	c.queues.Store(e.Text(0), &nullConsumer{c, short(e.Text(1))})
	if noWait, _ := e.Arguments[5].(bool); !noWait {
		c.answer(AppendCall(nil, 1, "basic.consume-ok", e.Text(1)))
	}
}

// publish reads the content of a message and hands it on.
func (c *nullConn) publish(arguments *cursor) error {
	exchange := arguments.short()
	key := arguments.short()
	c.msg = c.msg[:0]
	for left := -1; left != 0; {
		kind, p, err := c.frame()
		if err != nil {
			return err
		}
		left -= len(p)
		if kind == frameHeader {
			left = int(binary.BigEndian.Uint64(p[4:]))
		}
		if kind != frameHeartbeat {
			c.msg = AppendFrame(c.msg, kind, 1, p)
		}
	}
	c.published++
	if c.store != nil {
		c.unstored = append(c.unstored, c.msg...)
	}
	if exchange != "" {
		c.queues.Range(func(_, to any) bool {
			c.deliver(to.(*nullConsumer))
			return true
		})
	} else if to, ok := c.queues.Load(key); ok {
		c.deliver(to.(*nullConsumer))
	}
	return nil
}

// deliver writes the current message to a consumer. The message is lost if the consumer has
// disconnected.
func (c *nullConn) deliver(consumer *nullConsumer) {
	to := consumer.conn
	to.mu.Lock()
	defer to.mu.Unlock()
	to.delivered++
	var rest [11]byte // the delivery's tag; not redelivered, no exchange, no key
	binary.BigEndian.PutUint64(rest[:], to.delivered)
	_, _ = to.w.Write(appendMethod(to.w.AvailableBuffer(), 1, basicDeliver, consumer.tag, rest[:]))
	_, _ = to.w.Write(c.msg)
	if !slices.Contains(c.unflushed, to) {
		c.unflushed = append(c.unflushed, to)
	}
}

// flush sends the deliveries and the confirm of what was published.
func (c *nullConn) flush() {
	for _, to := range c.unflushed {
		to.answer(nil)
	}
	c.unflushed = c.unflushed[:0]
	if c.confirmed == c.published {
		return
	}
	c.confirmed = c.published
	ack := AppendCall(nil, 1, "basic.ack", c.confirmed, true)
	if c.store == nil {
		c.answer(ack)
		return
	}
	c.store(c.unstored, func() { c.answer(ack) })
	c.unstored = c.unstored[:0]
}

// answer writes frames and flushes. A write error shows in the connection's next read.
func (c *nullConn) answer(frames []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _ = c.w.Write(frames)
	_ = c.Flush()
}
