//go:build interop

package compatibility

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// The first bytes of MQTT's packets.
const (
	mqttConnect   = 0x10
	mqttPublish   = 0x32 // with QoS 1
	mqttRetain    = 0x01
	mqttSubscribe = 0x82
)

// device is a client of MQTT 3.1.1 or 5.0 that can send invalid packets.
type device struct {
	*run
	conn       net.Conn
	reader     *bufio.Reader
	properties string   // the encoding of no properties, which only MQTT 5.0 has
	topics     []string // of the messages that have arrived
}

func (r *run) dial(address string) (net.Conn, *bufio.Reader) {
	conn, err := net.Dial("tcp", address)
	r.must(err)
	r.must(conn.SetDeadline(time.Now().Add(harness.Timeout)))
	return conn, bufio.NewReader(conn)
}

func mqttText(s string) string { return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s }

// device connects with a clean start and an optional will, and returns the broker's reason code.
func (c *client) device(version byte, id, will string) (*device, string) {
	d := &device{run: c.run}
	d.conn, d.reader = c.dial(c.node.MQTT)
	if version == 5 {
		d.properties = "\x00"
	}
	flags, payload := byte(0xc2), mqttText(id)
	if will != "" {
		flags |= 0x04
		payload += d.properties + mqttText("will") + mqttText(will)
	}
	header := mqttText("MQTT") + string([]byte{version, flags, 0, 0}) + d.properties
	reply := d.ask(mqttConnect, header+payload+mqttText(c.vhost+":"+c.user)+mqttText(c.user))
	return d, reply[:min(len(reply), len("0x20 0000"))]
}

// read returns the next packet, or the type 0 if the connection has ended. It notes the topic of a
// message.
func (d *device) read() (first byte, body []byte) {
	first, err := d.reader.ReadByte()
	length, lengthErr := binary.ReadUvarint(d.reader)
	body = make([]byte, length)
	_, bodyErr := io.ReadFull(d.reader, body)
	if err = errors.Join(err, lengthErr, bodyErr); errors.Is(err, os.ErrDeadlineExceeded) {
		d.Fatal(err)
	} else if err != nil {
		return 0, nil
	}
	if first>>4 == mqttPublish>>4 {
		d.topics = append(d.topics, string(body[2:2+binary.BigEndian.Uint16(body)]))
	}
	return first, body
}

// ask sends a packet, and returns the next one that is not a message.
func (d *device) ask(first byte, body string) string {
	_, _ = d.conn.Write(append(binary.AppendUvarint([]byte{first}, uint64(len(body))), body...)) // read notices a closed connection
	for {
		switch kind, reply := d.read(); {
		case kind == 0:
			return "closed"
		case kind == 0xe0: // a DISCONNECT, whose text may change
			return fmt.Sprintf("disconnected with %#x", reply[0])
		case kind>>4 != mqttPublish>>4:
			return fmt.Sprintf("%#x %x", kind, reply)
		}
	}
}

// subscribe subscribes with QoS 1, and returns the reason code.
func (d *device) subscribe(filter string) string {
	reply := d.ask(mqttSubscribe, "\x00\x01"+d.properties+mqttText(filter)+"\x01")
	if strings.HasPrefix(reply, "0x90") {
		return "code " + reply[len(reply)-2:]
	}
	return reply
}

// publish sends a message with QoS 1, and returns "acknowledged" or the refusal.
func (d *device) publish(flags byte, topic string) string {
	reply := d.ask(mqttPublish|flags, mqttText(topic)+"\x00\x01"+d.properties+"a")
	if code, ok := strings.CutPrefix(reply, "0x40 0001"); ok && code < "8" {
		return "acknowledged"
	}
	return reply[:min(len(reply), len("disconnected with 0x00"))]
}

// lastTopic ends the messages of a publisher.
const lastTopic = "end/of/all/messages"

// received returns the topics that have arrived before lastTopic, sorted.
func (d *device) received() []string {
	for !slices.Contains(d.topics, lastTopic) {
		if kind, _ := d.read(); kind == 0 {
			break
		}
	}
	topics := slices.DeleteFunc(d.topics, func(topic string) bool { return topic == lastTopic })
	slices.Sort(topics)
	return topics
}

var (
	mqttTopics  = []string{"a", "a/b", "a.b", "a/b.c", "a/*", "/", "$x/b"}
	mqttFilters = []string{"#", "+", "a/b", "a.b", "a/+", "a/*", "a/#", "+/+", "$x/#", "$share/g/a/b"}
)

func speakMQTT(r *run) {
	for _, version := range []byte{4, 5} {
		r.inVhost(func(c *client) { c.matchTopics(version) })
		r.inVhost(func(c *client) { c.tryPackets(version) })
	}
	r.inVhost(func(c *client) {
		d, _ := c.device(5, "d", "")
		defer d.conn.Close()
		c.queue("q", nil).bind("q", "a.b.c", "amq.topic", nil).say(d.publish(0, "a/b.c")).show("q", "converted")
		c.say(d.subscribe("x/+"), d.subscribe(lastTopic)).publish("amq.topic", "x.y", "a").publish("amq.topic", "x/y", "a")
		r.see("to and from AMQP", c.say(d.publish(0, lastTopic), d.received()).result())
	})
}

// matchTopics records which topics reach each filter, live and as retained messages.
func (c *client) matchTopics(version byte) {
	publisher, _ := c.device(version, "publisher", "")
	defer publisher.conn.Close()
	for _, when := range []string{"live", "retained"} {
		subscribers := map[string]*device{}
		for _, filter := range mqttFilters {
			d, _ := c.device(version, fmt.Sprint(when, len(subscribers)), "")
			d.subscribe(filter)
			d.subscribe(lastTopic)
			subscribers[filter] = d
		}
		for _, topic := range mqttTopics {
			if when == "live" {
				publisher.publish(mqttRetain, topic)
			}
		}
		publisher.publish(0, lastTopic)
		for filter, d := range subscribers {
			c.see(fmt.Sprintf("version %d, %s messages of %s", version, when, filter), d.received())
			c.must(d.conn.Close())
		}
	}
}

// tryPackets records the replies to unusual and invalid packets.
func (c *client) tryPackets(version byte) {
	long := strings.Repeat("x", 300)
	try := func(name, id, will string, step func(*device) string) {
		d, result := c.device(version, id, will)
		defer d.conn.Close()
		if step != nil {
			result = step(d)
		}
		c.see(fmt.Sprintf("version %d, %s", version, name), result)
	}
	try("no client id", "", "", nil)
	try("long client id", long, "", nil)
	try("large will", "will", strings.Repeat("x", 60000), nil)
	for i, text := range []string{"", "a#", "#/a", "a+", "a b", "a\x01", "\xff", "$share/g", "$SYS/a", long} {
		try(fmt.Sprintf("filter %+.10q", text), fmt.Sprint("f", i), "", func(d *device) string { return d.subscribe(text) })
		try(fmt.Sprintf("topic %+.10q", text), fmt.Sprint("t", i), "", func(d *device) string { return d.publish(0, text) })
	}
}
