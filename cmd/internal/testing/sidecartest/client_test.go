package sidecartest

import (
	"bufio"
	"bytes"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
)

const frameBytes = 128 << 10

// client writes frames, and records all that it receives.
type client struct {
	net.Conn
	out []byte

	mu       sync.Mutex
	heard    map[string][]string // by sequence whose order the protocol fixes
	channels map[uint16]*channel
	blocked  bool
	ended    bool
}

type channel struct {
	closing   bool // the client has sent channel.close
	failed    bool // the broker has
	mode      wire.ID
	confirmed uint64
	held      []uint64
	consumers map[string]bool // by tag: whether the consumer acknowledges
	gets      []bool          // likewise
	replyTo   string
}

func (s *site) newClient(address string, properties ...any) *client {
	c := greet(s.connect(address), properties...)
	go c.read()
	return c
}

// greet sends the whole handshake.
func greet(nc net.Conn, properties ...any) *client {
	c := &client{Conn: nc, heard: map[string][]string{}, channels: map[uint16]*channel{}}
	capabilities := message.Table{{Key: "consumer_cancel_notify", Value: true}, {Key: "connection.blocked", Value: true}}
	c.out = []byte("AMQP\x00\x00\x09\x01")
	c.send(0, &wire.ConnectionStartOk{
		ClientProperties: table(append(properties, "capabilities", capabilities)...),
		Mechanism:        "PLAIN", Response: []byte("\x00guest\x00guest"),
	})
	c.send(0, &wire.ConnectionTuneOk{FrameMax: frameBytes})
	c.send(0, &wire.ConnectionOpen{VirtualHost: "/"})
	c.flush()
	return c
}

func table(pairs ...any) []byte {
	var t message.Table
	for pair := range slices.Chunk(pairs, 2) {
		t = append(t, message.Field{Key: pair[0].(string), Value: pair[1]})
	}
	return message.AppendTable(nil, t)
}

func (c *client) send(number uint16, m wire.Method) { c.out = wire.AppendMethod(c.out, number, m) }

func (c *client) open(number uint16) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.openLocked(number)
}

func (c *client) openLocked(number uint16) {
	c.channels[number] = &channel{consumers: map[string]bool{}}
	c.send(number, &wire.ChannelOpen{})
}

func (c *client) flush() {
	_, _ = c.Write(c.out) // read records the end of the connection
	c.out = nil
}

func readFrame(r *bufio.Reader) (f wire.Frame, ok bool) {
	head, _ := r.Peek(7)
	b := make([]byte, wire.Want(head))
	_, err := io.ReadFull(r, b)
	n, _ := wire.Parse(b, math.MaxInt32, &f)
	return f, err == nil && n > 0
}

func (c *client) read() {
	r := bufio.NewReader(c)
	for f, ok := readFrame(r); ok; f, ok = readFrame(r) {
		m := wire.New(methodOf(&f))
		if m == nil || m.Decode(f.Payload[4:]) != nil {
			break
		}
		var header wire.ContentHeader
		var body []byte
		if id := m.ID(); id == wire.IDBasicDeliver || id == wire.IDBasicGetOk || id == wire.IDBasicReturn {
			next, ok := readFrame(r)
			for ok = ok && header.Decode(next.Payload) == nil; ok && uint64(len(body)) < header.BodySize; {
				next, ok = readFrame(r)
				body = append(body, next.Payload...)
			}
		}
		c.record(f.Channel, m, header.Properties, body)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.ended {
		c.say(0, "", "lost the connection")
		c.ended = true
	}
}

var generated = regexp.MustCompile(`(amq\.gen-|reply-to\.)[-\w]+`)

func (c *client) say(number uint16, sequence, format string, arguments ...any) {
	key := fmt.Sprint(number, " ", sequence)
	c.heard[key] = append(c.heard[key], generated.ReplaceAllString(fmt.Sprintf(format, arguments...), "$1"))
}

func describe(properties, body []byte) (text, replyTo string) {
	p, _ := message.ParseProperties(properties)
	headers, _ := message.ParseTable(p.Headers)
	headers = slices.DeleteFunc(headers, func(f message.Field) bool { return f.Key == "x-death" }) // it has a time
	for i, f := range headers {
		if f.Key == "x-stream-offset" { // offsets jump at a promotion
			headers[i].Value = f.Value.(int64) % (1 << 40)
		}
	}
	return fmt.Sprintf("%.8s %x %v %s", bytes.TrimSpace(body), crc32.ChecksumIEEE(body), headers, p.ReplyTo), p.ReplyTo
}

func (c *client) record(number uint16, m wire.Method, properties, body []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.channels[number]
	content, replyTo := describe(properties, body)
	if replyTo != "" {
		h.replyTo = replyTo
	}
	switch m := m.(type) {
	case *wire.ConnectionStart:
	case *wire.ConnectionBlocked, *wire.ConnectionUnblocked: // a notice about publishes that were admitted since may be left out
		if c.blocked == (m.ID() == wire.IDConnectionBlocked) {
			c.say(0, "", "a second %v", m.ID())
		}
		c.blocked = !c.blocked
	case *wire.BasicAck:
		c.confirm(number, "ack", m.DeliveryTag, m.Multiple)
	case *wire.BasicNack:
		c.confirm(number, "nack", m.DeliveryTag, m.Multiple)
	case *wire.BasicReturn:
		c.say(number, "", "return %s %s", m.RoutingKey, content)
	case *wire.BasicDeliver:
		h.hold(m.DeliveryTag, h.consumers[m.ConsumerTag])
		const streamTags = 1 << 50 // they depend on the time
		c.say(number, m.ConsumerTag, "%d %v %s %s", min(m.DeliveryTag, streamTags), m.Redelivered, m.RoutingKey, content)
	case *wire.BasicGetOk:
		h.hold(m.DeliveryTag, h.takeGet())
		c.say(number, "", "get %d %v %d %s", m.DeliveryTag, m.Redelivered, m.MessageCount, content)
	default:
		c.say(number, "", "%v %+v", m.ID(), m)
		c.follow(number, m)
	}
}

func (c *client) follow(number uint16, m wire.Method) {
	h := c.channels[number]
	switch m := m.(type) {
	case *wire.BasicGetEmpty:
		h.takeGet()
	case *wire.BasicCancel:
		delete(h.consumers, m.ConsumerTag)
	case *wire.BasicCancelOk:
		delete(h.consumers, m.ConsumerTag)
	case *wire.ChannelClose:
		h.failed = true
		clear(h.consumers)
	case *wire.ChannelCloseOk:
		delete(c.channels, number)
	case *wire.ConnectionClose:
		_, _ = c.Write(wire.AppendMethod(nil, 0, &wire.ConnectionCloseOk{}))
		c.ended = true
	case *wire.ConnectionCloseOk:
		c.ended = true
	}
}

func (h *channel) hold(tag uint64, acknowledges bool) {
	if acknowledges {
		h.held = append(h.held, tag)
	}
}

func (h *channel) takeGet() (acknowledges bool) {
	if len(h.gets) > 0 {
		acknowledges = h.gets[0]
		h.gets = h.gets[1:]
	}
	return acknowledges
}

func (c *client) confirm(number uint16, result string, tag uint64, multiple bool) {
	h := c.channels[number]
	for multiple && h.confirmed+1 < tag {
		h.confirmed++
		c.say(number, "confirms", "%s %d", result, h.confirmed)
	}
	h.confirmed = tag
	c.say(number, "confirms", "%s %d", result, tag)
}

// take returns all that was received since the last call.
func (c *client) take() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(c.heard)) {
		fmt.Fprintf(&text, "    < %s: %s\n", key, strings.Join(c.heard[key], "; "))
	}
	clear(c.heard)
	return text.String()
}

func (c *client) isBlocked() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.blocked
}
