package differential

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"strings"
	"syscall"

	"github.com/eclipse/paho.golang/packets"
)

// mqttClient asks a broker questions in MQTT 5.0.
type mqttClient struct {
	net.Conn
	d        *dialogue
	messages []*packets.Publish // arrived while a reply was awaited
}

func (d *dialogue) dialMQTT() *mqttClient { return &mqttClient{Conn: d.connectTo(d.mqttAddress), d: d} }

// mqttLogin returns a CONNECT for a clean session. The user may begin with a vhost.
func (d *dialogue) mqttLogin(user, id string) *packets.Connect {
	return &packets.Connect{
		ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: id + d.mark, CleanStart: true, Properties: &packets.Properties{},
		UsernameFlag: true, Username: user, PasswordFlag: true, Password: []byte(user[strings.LastIndex(user, ":")+1:]),
	}
}

func (d *dialogue) mqtt(user, id string) *mqttClient {
	c := d.dialMQTT()
	if answer := c.ask(d.mqttLogin(user, id)); answer != "CONNACK 00 present:false" {
		d.must(errors.New(answer))
	}
	return c
}

func mqttMessage(topic string, qos byte) *packets.Publish {
	return &packets.Publish{PacketID: 1, Topic: topic, QoS: qos, Payload: []byte("body"), Properties: &packets.Properties{}}
}

func mqttSubscription(filter string, qos byte) *packets.Subscribe {
	return &packets.Subscribe{PacketID: 1, Subscriptions: []packets.SubOptions{{Topic: filter, QoS: qos}}}
}

// read returns the next packet, or nil if the broker has closed the connection.
func (c *mqttClient) read() packets.Packet {
	p, err := packets.ReadPacket(c)
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return nil
	}
	c.d.must(err)
	return p.Content
}

// reply describes the next packet that is not a PUBLISH.
func (c *mqttClient) reply() string {
	for {
		p := c.read()
		m, ok := p.(*packets.Publish)
		if !ok {
			return describeMQTT(p)
		}
		c.messages = append(c.messages, m)
	}
}

// ask sends a packet, and describes the reply.
func (c *mqttClient) ask(p io.WriterTo) string {
	_, _ = p.WriteTo(c.Conn) // a closed connection shows in the reply
	if m, ok := p.(*packets.Publish); ok && m.QoS == 0 {
		return "sent"
	}
	return c.reply()
}

func (c *mqttClient) message() *packets.Publish {
	if len(c.messages) > 0 {
		m := c.messages[0]
		c.messages = c.messages[1:]
		return m
	}
	p := c.read()
	m, ok := p.(*packets.Publish)
	if !ok {
		c.d.must(fmt.Errorf("got %s, want a PUBLISH", describeMQTT(p)))
	}
	return m
}

// messagesUntil publishes to a topic that the client has subscribed to, and describes the messages
// that arrive before that one.
func (c *mqttClient) messagesUntil(topic string) (before []string) {
	c.ask(mqttMessage(topic, 1))
	for m := c.message(); m.Topic != topic; m = c.message() {
		before = append(before, describeMQTT(m))
	}
	return before
}

func describeMQTT(p packets.Packet) string {
	switch p := p.(type) {
	case nil:
		return "closed"
	case *packets.Connack:
		return fmt.Sprintf("CONNACK %02x present:%t", p.ReasonCode, p.SessionPresent)
	case *packets.Publish:
		return fmt.Sprintf("%s %q qos:%d retain:%t dup:%t %s",
			p.Topic, p.Payload, p.QoS, p.Retain, p.Duplicate, describeProperties(p.Properties))
	case *packets.Puback:
		return fmt.Sprintf("PUBACK %02x", p.ReasonCode)
	case *packets.Suback:
		return fmt.Sprintf("SUBACK %x", p.Reasons)
	case *packets.Unsuback:
		return fmt.Sprintf("UNSUBACK %x", p.Reasons)
	case *packets.Disconnect:
		return fmt.Sprintf("DISCONNECT %02x", p.ReasonCode)
	}
	return strings.ToUpper(reflect.TypeOf(p).Elem().Name())
}

// describeProperties lists the properties that are present.
func describeProperties(p *packets.Properties) string {
	present := map[string]any{}
	for field, value := range reflect.ValueOf(*p).Fields() {
		if b, ok := value.Interface().([]byte); ok && len(b) > 0 {
			present[field.Name] = fmt.Sprintf("%.50q (%d)", b, len(b))
		} else if !ok && !value.IsZero() {
			present[field.Name] = reflect.Indirect(value).Interface()
		}
	}
	return fmt.Sprint(present)
}

// inItsVersion encodes a CONNECT. The library can write only MQTT 5.0.
func inItsVersion(c *packets.Connect) io.WriterTo {
	if c.ProtocolVersion >= 5 {
		return c
	}
	var body []byte
	add := func(present bool, text string) {
		if present {
			body = append(binary.BigEndian.AppendUint16(body, uint16(len(text))), text...)
		}
	}
	add(true, c.ProtocolName)
	body = append(body, c.ProtocolVersion, c.PackFlags(), 0, 0)
	add(true, c.ClientID)
	add(c.WillFlag, c.WillTopic)
	add(c.WillFlag, string(c.WillMessage))
	add(c.UsernameFlag, c.Username)
	add(c.PasswordFlag, string(c.Password))
	return &net.Buffers{binary.AppendUvarint([]byte{packets.CONNECT << 4}, uint64(len(body))), body}
}
