package mqtttest

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// The first bytes of the acknowledgements, and of DISCONNECT.
const (
	Puback     = 0x40
	Pubrec     = 0x50
	Pubrel     = 0x62
	Pubcomp    = 0x70
	Disconnect = 0xe0
)

// Text encodes a string or binary data.
func Text(s string) string { return short(len(s)) + s }

func short(n int) string { return string([]byte{byte(n >> 8), byte(n)}) }

func sized(s string) string { return string(binary.AppendUvarint(nil, uint64(len(s)))) + s }

// Number encodes a property with an integer of four bytes.
func Number(id byte, n uint32) string { return string(binary.BigEndian.AppendUint32([]byte{id}, n)) }

// User encodes a user property.
func User(name, value string) string { return "\x26" + Text(name) + Text(value) }

// Message is a PUBLISH or a will. Properties are encoded.
type Message struct {
	Topic, Payload, Properties string
	QoS                        byte
	Retain                     bool
	ID                         int // default 1
}

// Options describe a CONNECT. Properties are encoded.
type Options struct {
	Version                        byte // default 5
	ID, User, Password, Properties string
	Persistent                     bool // no clean start, and in MQTT 5.0 an expiry of one hour
	KeepAlive                      int
	Will                           *Message
}

// Client is one connection.
type Client struct {
	net.Conn
	// Properties are those of the last packet that Next returned.
	Properties string

	t       *testing.T
	in      *bufio.Reader
	version byte
}

// DialOnly connects to a node, and sends nothing.
func DialOnly(t *testing.T, n nodetest.Node, version byte) *Client {
	t.Helper()
	conn, err := nodetest.Connect("tcp", nodetest.Address(n, "mqtt"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &Client{Conn: conn, t: t, in: bufio.NewReader(conn), version: version}
}

// Dial connects to a node and sends a CONNECT. It does not read the reply.
func Dial(t *testing.T, n nodetest.Node, o Options) *Client {
	t.Helper()
	c := DialOnly(t, n, cmp.Or(o.Version, 5))
	flags, payload := byte(2), Text(o.ID)
	if o.Persistent {
		flags = 0
		o.Properties += Number(17, 3600)
	}
	if w := o.Will; w != nil {
		flags |= 4 | w.QoS<<3 | w.retainBit()<<5
		payload += c.properties(w.Properties) + Text(w.Topic) + Text(w.Payload)
	}
	if o.User != "" {
		flags |= 0xc0
		payload += Text(o.User) + Text(cmp.Or(o.Password, "secret"))
	}
	name := "MQTT"
	if c.version == 3 {
		name = "MQIsdp"
	}
	c.Send(0x10, Text(name)+string([]byte{c.version, flags})+short(o.KeepAlive)+c.properties(o.Properties)+payload)
	return c
}

func (m *Message) retainBit() byte {
	if m.Retain {
		return 1
	}
	return 0
}

func (c *Client) properties(encoded string) string {
	if c.version != 5 {
		return ""
	}
	return sized(encoded)
}

// Send sends a packet. A broken connection shows in Next.
func (c *Client) Send(first byte, body string) *Client {
	_, _ = c.Write(append([]byte{first}, sized(body)...))
	return c
}

// Ack sends an acknowledgement.
func (c *Client) Ack(first byte, id int) *Client { return c.Send(first, short(id)) }

// Publish sends a PUBLISH.
func (c *Client) Publish(m Message) *Client {
	head := Text(m.Topic)
	if m.QoS > 0 {
		head += short(cmp.Or(m.ID, 1))
	}
	return c.Send(0x30|m.QoS<<1|m.retainBit(), head+c.properties(m.Properties)+m.Payload)
}

// Subscribe sends a SUBSCRIBE with one filter.
func (c *Client) Subscribe(filter string, options byte) *Client {
	return c.Send(0x82, short(1)+c.properties("")+Text(filter)+string([]byte{options}))
}

// Unsubscribe sends an UNSUBSCRIBE with one filter.
func (c *Client) Unsubscribe(filter string) *Client {
	return c.Send(0xa2, short(1)+c.properties("")+Text(filter))
}

// Next describes the next packet. It returns "closed" at the end of the connection, and "nothing"
// after nodetest.Timeout.
func (c *Client) Next() string {
	_ = c.SetReadDeadline(time.Now().Add(nodetest.Timeout))
	first, err := c.in.ReadByte()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return "nothing"
	}
	size, _ := binary.ReadUvarint(c.in)
	body := make([]byte, size)
	if _, bodyErr := io.ReadFull(c.in, body); err != nil || bodyErr != nil {
		return "closed"
	}
	return strings.TrimSpace(c.describe(first, bytes.NewBuffer(body)))
}

func (c *Client) describe(first byte, b *bytes.Buffer) string {
	number := func() int { return int(binary.BigEndian.Uint16(b.Next(2))) }
	text := strings.Fields("- - CONNACK PUBLISH PUBACK PUBREC PUBREL PUBCOMP - SUBACK - UNSUBACK - PINGRESP DISCONNECT -")[first>>4]
	name, rest := text, " %x"
	reason := func() []byte { return c.checkReasons(name, b.Next(1)) }
	switch text {
	case "PUBLISH":
		text = fmt.Sprintf("%s q%d", b.Next(number()), first>>1&3)
		if first&6 != 0 {
			text += fmt.Sprint(" #", number())
		}
		text += strings.Repeat(" dup", int(first>>3&1)) + strings.Repeat(" retained", int(first&1))
		rest = " %s"
	case "CONNACK":
		text += fmt.Sprintf("%s %x", strings.Repeat(" present", int(b.Next(1)[0])), reason())
	case "SUBACK", "UNSUBACK":
		number()
	case "DISCONNECT", "PINGRESP":
		text += fmt.Sprintf(" %x", reason())
	default:
		text += fmt.Sprintf(" #%d %x", number(), reason())
	}
	if c.version == 5 {
		size, _ := binary.ReadUvarint(b)
		c.Properties = string(b.Next(int(size)))
	}
	switch name {
	case "SUBACK", "UNSUBACK":
		c.checkReasons(name, b.Bytes())
	case "DISCONNECT":
		c.checkDisconnect(c.Properties)
	}
	return text + fmt.Sprintf(rest, b.Bytes())
}

// Want fails the test unless the next packets have these descriptions.
func (c *Client) Want(packets ...string) *Client {
	c.t.Helper()
	for _, want := range packets {
		if got := c.Next(); got != want {
			c.t.Fatalf("got %.200q with the properties %q, want %.200q", got, c.Properties, want)
		}
	}
	return c
}
