package bench

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// The first bytes of MQTT's packets.
const (
	mqttConnect    = 0x10
	mqttConnack    = 0x20
	mqttPublish    = 0x30
	mqttPuback     = 0x40
	mqttSubscribe  = 0x82
	mqttSuback     = 0x90
	mqttPingreq    = 0xc0
	mqttPingresp   = 0xd0
	mqttDisconnect = 0xe0
)

// The flags in the first byte of a PUBLISH.
const (
	mqttRetain = 1
	mqttQoS1   = 2
)

// mqttSessionExpiry identifies the property Session Expiry Interval.
const mqttSessionExpiry = 17

// mqttSession describes a persistent session of MQTT 5.0.
type mqttSession struct {
	id             string
	receiveMaximum uint16
	keepAlive      time.Duration
	vhost          string // empty for the broker's default
	clean          bool   // the session replaces an earlier one
	bestEffort     bool   // open subscribes, and the client publishes, at QoS 0 instead of 1
	will           string // the topic of a will; empty for none
	webSocket      bool
}

// mqttClient is a minimal client, which leaves most of the host's CPU to the broker. Like the
// common libraries, it writes each packet separately. One goroutine may read while another writes.
type mqttClient struct {
	net.Conn
	present       bool // the CONNACK's Session Present
	flags         byte // of the client's publishes
	in            *bufio.Reader
	read, written []byte // reused buffers
}

func mqttShort(n uint16) []byte { return []byte{byte(n >> 8), byte(n)} }

func mqttText(s string) []byte { return append(mqttShort(uint16(len(s))), s...) }

// dialSpread connects from one of several loopback addresses. From a single address, Linux takes
// milliseconds to find a free port once half of them are in use. It leaves 127.0.0.1 to other clients.
func dialSpread(address string) (net.Conn, error) {
	const addresses = 16
	dialer := net.Dialer{
		Timeout: harness.Timeout, KeepAlive: -1, LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2+rand.N[byte](addresses))},
		Control: func(_, _ string, socket syscall.RawConn) (err error) {
			choosePortLater := func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1) }
			failed := socket.Control(choosePortLater)
			return errors.Join(failed, err)
		},
	}
	return dialer.Dial("tcp", address)
}

// connect opens or resumes the session.
func (s mqttSession) connect(address string) (*mqttClient, error) {
	const (
		version         = 5
		userAndPassword = 0xc0
		cleanStart      = 0x02
		hasWill         = 0x04
		receiveMaximum  = 33
	)
	conn, err := dialSpread(address)
	if err == nil && s.webSocket {
		conn, err = harness.UpgradeToWebSocket(conn)
	}
	if err != nil {
		return nil, err
	}
	c := &mqttClient{Conn: conn, in: bufio.NewReader(conn)}
	if !s.bestEffort {
		c.flags = mqttQoS1
	}
	flags, user := byte(userAndPassword), "guest"
	if s.clean {
		flags |= cleanStart
	}
	if s.vhost != "" {
		user = s.vhost + ":guest"
	}
	var will []byte
	if s.will != "" {
		flags |= hasWill
		will = slices.Concat([]byte{0}, mqttText(s.will), mqttText("offline"))
	}
	properties := slices.Concat([]byte{mqttSessionExpiry, 0, 0}, mqttShort(3600), []byte{receiveMaximum}, mqttShort(s.receiveMaximum))
	reply, err := c.request(mqttConnect, mqttConnack,
		mqttText("MQTT"), []byte{version, flags}, mqttShort(uint16(s.keepAlive.Seconds())),
		[]byte{byte(len(properties))}, properties, mqttText(s.id), will, mqttText(user), mqttText("guest"))
	if err == nil && reply[1] != 0 {
		err = fmt.Errorf("the broker refused the client %s: %q", s.id, reply)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	c.present = reply[0] == 1
	return c, nil
}

// open connects a client that lasts until the test ends, and subscribes to the topics.
func (s mqttSession) open(t *testing.T, address string, topics ...string) (*mqttClient, error) {
	c, err := s.connect(address)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = c.Close() })
	for _, topic := range topics {
		if err := c.subscribe(mqttFilter{topic, c.flags / mqttQoS1}); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// mqttFilter is one subscription of a SUBSCRIBE.
type mqttFilter struct {
	text string
	qos  byte
}

// subscribe sends one SUBSCRIBE, and waits until the broker has granted each filter its QoS.
func (c *mqttClient) subscribe(filters ...mqttFilter) error {
	var list, granted []byte
	for _, f := range filters {
		list = slices.Concat(list, mqttText(f.text), []byte{f.qos})
		granted = append(granted, f.qos)
	}
	reply, err := c.request(mqttSubscribe, mqttSuback, mqttShort(1), []byte{0}, list)
	if err == nil && !bytes.HasSuffix(reply, granted) {
		err = fmt.Errorf("the broker did not grant %v: %q", filters, reply)
	}
	return err
}

// leave disconnects, and waits until the broker has closed the connection. The session expires after
// the given time, rounded up to seconds.
func (c *mqttClient) leave(expiry time.Duration) error {
	defer c.watchdog().Stop()
	properties := binary.BigEndian.AppendUint32([]byte{mqttSessionExpiry}, uint32(max(expiry, 0)/time.Second+1))
	err := c.send(mqttDisconnect, []byte{0, byte(len(properties))}, properties)
	if err == nil {
		_, err = c.in.WriteTo(io.Discard)
	}
	return errors.Join(err, c.Close())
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

// expect reads a packet of the same type as want, and returns its flags and its content. The content
// is valid until the next read.
func (c *mqttClient) expect(want byte) (flags byte, content []byte, err error) {
	first, err := c.in.ReadByte()
	if err != nil {
		return 0, nil, err
	}
	size, err := binary.ReadUvarint(c.in)
	if err != nil {
		return 0, nil, err
	}
	c.read = slices.Grow(c.read[:0], int(size))[:size]
	if _, err = io.ReadFull(c.in, c.read); err == nil && first&0xf0 != want {
		err = fmt.Errorf("got the packet %#x instead of %#x: %q", first, want, c.read)
	}
	return first & 0x0f, c.read, err
}

// watchdog closes the connection after harness.Timeout, unless the timer is stopped.
func (c *mqttClient) watchdog() *time.Timer {
	return time.AfterFunc(harness.Timeout, func() { _ = c.Close() })
}

func (c *mqttClient) request(first, reply byte, parts ...[]byte) ([]byte, error) {
	defer c.watchdog().Stop()
	if err := c.send(first, parts...); err != nil {
		return nil, err
	}
	_, content, err := c.expect(reply)
	return content, err
}

// publish sends the client's nth message.
func (c *mqttClient) publish(n int, topic string, payload []byte) error {
	var id []byte
	if c.flags&mqttQoS1 != 0 {
		id = mqttShort(uint16(n%math.MaxUint16 + 1))
	}
	return c.send(mqttPublish|c.flags, mqttText(topic), id, []byte{0}, payload)
}

// awaitPuback reads a PUBACK, which must report success.
func (c *mqttClient) awaitPuback() error {
	_, reply, err := c.expect(mqttPuback)
	if err == nil && len(reply) > 2 && reply[2] >= 0x80 {
		err = fmt.Errorf("the broker refused a publish: %q", reply)
	}
	return err
}

// receive reads a message, and acknowledges it if it has QoS 1. The payload is valid until the next read.
func (c *mqttClient) receive() (payload []byte, err error) {
	flags, packet, err := c.expect(mqttPublish)
	if err != nil {
		return nil, err
	}
	rest := packet[2+binary.BigEndian.Uint16(packet):]
	if flags&mqttQoS1 != 0 {
		err = c.send(mqttPuback, rest[:2])
		rest = rest[2:]
	}
	properties, n := binary.Uvarint(rest)
	return rest[n+int(properties):], err
}
