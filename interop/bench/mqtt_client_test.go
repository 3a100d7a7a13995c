package bench

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/harness"
)

// The first bytes of MQTT's packets. mqttPublish has QoS 1.
const (
	mqttConnect   = 0x10
	mqttConnack   = 0x20
	mqttPublish   = 0x32
	mqttPuback    = 0x40
	mqttSubscribe = 0x82
	mqttSuback    = 0x90
	mqttPingreq   = 0xc0
	mqttPingresp  = 0xd0
)

// mqttSession describes a persistent session of MQTT 5.0.
type mqttSession struct {
	id             string
	receiveMaximum uint16
	keepAlive      time.Duration
}

// mqttClient is a minimal client, which leaves most of the host's CPU to the broker. Like the
// common libraries, it writes each packet separately. One goroutine may read while another writes.
type mqttClient struct {
	net.Conn
	present       bool // the CONNACK's Session Present
	in            *bufio.Reader
	read, written []byte // reused buffers
}

func mqttShort(n uint16) []byte { return []byte{byte(n >> 8), byte(n)} }

func mqttText(s string) []byte { return append(mqttShort(uint16(len(s))), s...) }

// connect opens or resumes the session.
func (s mqttSession) connect(address string) (*mqttClient, error) {
	const (
		version         = 5
		userAndPassword = 0xc0
		sessionExpiry   = 17
		receiveMaximum  = 33
	)
	dialer := net.Dialer{Timeout: harness.Patience, KeepAlive: -1}
	conn, err := dialer.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	c := &mqttClient{Conn: conn, in: bufio.NewReader(conn)}
	properties := slices.Concat([]byte{sessionExpiry, 0, 0}, mqttShort(3600), []byte{receiveMaximum}, mqttShort(s.receiveMaximum))
	reply, err := c.request(mqttConnect, mqttConnack,
		mqttText("MQTT"), []byte{version, userAndPassword}, mqttShort(uint16(s.keepAlive.Seconds())),
		[]byte{byte(len(properties))}, properties, mqttText(s.id), mqttText("guest"), mqttText("guest"))
	if err == nil && reply[1] != 0 {
		err = fmt.Errorf("the broker refused the client %s: %q", s.id, reply)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.present = reply[0] == 1
	return c, nil
}

// open connects a client that lasts until the test ends, and subscribes to the topics at QoS 1.
func (s mqttSession) open(t *testing.T, address string, topics ...string) (*mqttClient, error) {
	c, err := s.connect(address)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = c.Close() })
	for _, topic := range topics {
		reply, err := c.request(mqttSubscribe, mqttSuback, mqttShort(1), []byte{0}, mqttText(topic), []byte{1})
		if err != nil {
			return nil, err
		}
		if reply[len(reply)-1] != 1 {
			return nil, fmt.Errorf("the broker did not grant QoS 1 for %s: %q", topic, reply)
		}
	}
	return c, nil
}

func (c *mqttClient) send(first byte, parts ...[]byte) error {
	size := 0
	for _, part := range parts {
		size += len(part)
	}
	c.written = binary.AppendUvarint(append(c.written[:0], first), uint64(size))
	for _, part := range parts {
		c.written = append(c.written, part...)
	}
	_, err := c.Write(c.written)
	return err
}

// expect reads a packet that must start with want. The result is valid until the next read.
func (c *mqttClient) expect(want byte) ([]byte, error) {
	first, err := c.in.ReadByte()
	if err != nil {
		return nil, err
	}
	size, err := binary.ReadUvarint(c.in)
	if err != nil {
		return nil, err
	}
	c.read = slices.Grow(c.read[:0], int(size))[:size]
	if _, err = io.ReadFull(c.in, c.read); err == nil && first != want {
		err = fmt.Errorf("got the packet %#x instead of %#x: %q", first, want, c.read)
	}
	return c.read, err
}

// watchdog closes the connection after harness.Patience, unless the timer is stopped.
func (c *mqttClient) watchdog() *time.Timer {
	return time.AfterFunc(harness.Patience, func() { _ = c.Close() })
}

func (c *mqttClient) request(first, reply byte, parts ...[]byte) ([]byte, error) {
	defer c.watchdog().Stop()
	if err := c.send(first, parts...); err != nil {
		return nil, err
	}
	return c.expect(reply)
}

// publish sends the client's nth message.
func (c *mqttClient) publish(n int, topic string, payload []byte) error {
	return c.send(mqttPublish, mqttText(topic), mqttShort(uint16(n%math.MaxUint16+1)), []byte{0}, payload)
}

// awaitPuback reads a PUBACK, which must report success.
func (c *mqttClient) awaitPuback() error {
	reply, err := c.expect(mqttPuback)
	if err == nil && len(reply) > 2 && reply[2] != 0 {
		err = fmt.Errorf("the broker refused a publish: %q", reply)
	}
	return err
}

// receive reads and acknowledges a message. The payload is valid until the next read.
func (c *mqttClient) receive() (payload []byte, err error) {
	packet, err := c.expect(mqttPublish)
	if err != nil {
		return nil, err
	}
	afterTopic := packet[2+binary.BigEndian.Uint16(packet):]
	id := afterTopic[:2]
	properties, n := binary.Uvarint(afterTopic[2:])
	return afterTopic[2+n+int(properties):], c.send(mqttPuback, id)
}
