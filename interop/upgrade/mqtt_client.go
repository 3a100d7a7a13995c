package upgrade

import (
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// device is an MQTT 5.0 client that sends single packets, so that it can stop in the middle of a
// handshake. After an error, its methods do nothing.
type device struct {
	conn    net.Conn
	err     error
	present bool             // the broker had the session
	pushed  []packets.Packet // PUBLISH and PUBREL packets that arrived while a reply was awaited
}

// login returns the CONNECT of a lasting session.
func login(vhost, id string) *packets.Connect {
	return &packets.Connect{
		ProtocolName:    "MQTT",
		ProtocolVersion: 5,
		ClientID:        id,
		UsernameFlag:    true,
		Username:        vhost + ":guest",
		PasswordFlag:    true,
		Password:        []byte("guest"),
		Properties:      &packets.Properties{SessionExpiryInterval: new(decadeSeconds)},
	}
}

func connect(n *harness.Node, c *packets.Connect) *device {
	d := &device{}
	d.conn, d.err = net.Dial("tcp", n.MQTT)
	if ack, ok := d.ask(c).(*packets.Connack); ok {
		d.present = ack.SessionPresent
		d.accepted(ack.ReasonCode)
	}
	return d
}

// accepted fails the device if a reason code is a refusal.
func (d *device) accepted(code byte) {
	if d.err == nil && code >= 0x80 {
		d.err = fmt.Errorf("refused with the reason code %#x", code)
	}
}

func (d *device) send(p io.WriterTo) {
	if d.err == nil {
		_, d.err = p.WriteTo(d.conn)
	}
}

// read returns the next packet from the connection, or nil after an error.
func (d *device) read() packets.Packet {
	if d.err == nil {
		d.err = d.conn.SetReadDeadline(time.Now().Add(harness.Timeout))
	}
	if d.err != nil {
		return nil
	}
	p, err := packets.ReadPacket(d.conn)
	if err != nil {
		d.err = err
		return nil
	}
	if end, ok := p.Content.(*packets.Disconnect); ok {
		d.err = fmt.Errorf("disconnected with the reason code %#x", end.ReasonCode)
	}
	return p.Content
}

// ask sends a packet, and returns the reply.
func (d *device) ask(p io.WriterTo) packets.Packet {
	d.send(p)
	for {
		switch reply := d.read().(type) {
		case *packets.Publish, *packets.Pubrel:
			d.pushed = append(d.pushed, reply)
		default:
			return reply
		}
	}
}

// next returns the next packet that is not a reply, or nil after an error.
func (d *device) next() packets.Packet {
	if len(d.pushed) == 0 {
		return d.read()
	}
	p := d.pushed[0]
	d.pushed = d.pushed[1:]
	return p
}

func (d *device) subscribe(id int, o packets.SubOptions) {
	s := &packets.Subscribe{
		PacketID:      1,
		Subscriptions: []packets.SubOptions{o},
		Properties:    &packets.Properties{SubscriptionIdentifier: &id},
	}
	if ack, ok := d.ask(s).(*packets.Suback); ok {
		d.accepted(ack.Reasons[0])
	}
}

// mqttMessage returns a PUBLISH of QoS 1.
func mqttMessage(topic, payload string) *packets.Publish {
	return &packets.Publish{PacketID: 1, QoS: 1, Topic: topic, Payload: []byte(payload), Properties: &packets.Properties{}}
}

// publish waits for the PUBACK, or for the PUBREC of a message of QoS 2.
func (d *device) publish(p *packets.Publish) {
	switch ack := d.ask(p).(type) {
	case *packets.Puback:
		d.accepted(ack.ReasonCode)
	case *packets.Pubrec:
		d.accepted(ack.ReasonCode)
	}
}

// release completes the publish of a message of QoS 2.
func (d *device) release(id uint16) {
	if ack, ok := d.ask(&packets.Pubrel{PacketID: id, Properties: &packets.Properties{}}).(*packets.Pubcomp); ok {
		d.accepted(ack.ReasonCode)
	}
}

// receive describes the packets that arrive until each of the topics has had a message. It
// sorts the lines, because a session's queues keep no order among them.
func (d *device) receive(topics ...string) (lines []string) {
	awaited := slices.Clone(topics)
	for len(awaited) > 0 && d.err == nil {
		switch p := d.next().(type) {
		case *packets.Publish:
			lines = append(lines, describeMessage(p))
			awaited = slices.DeleteFunc(awaited, func(topic string) bool { return topic == p.Topic })
			d.acknowledge(p)
		case *packets.Pubrel:
			lines = append(lines, fmt.Sprint("PUBREL ", p.PacketID))
		}
	}
	if d.err != nil {
		d.err = fmt.Errorf("waiting for %q after %q: %w", awaited, lines, d.err)
	}
	slices.Sort(lines)
	return lines
}

// acknowledge acknowledges a message of QoS 1, so that the broker sends further ones.
func (d *device) acknowledge(p *packets.Publish) {
	if p.QoS == 1 {
		d.send(&packets.Puback{PacketID: p.PacketID, Properties: &packets.Properties{}})
	}
}

func describeMessage(p *packets.Publish) string {
	text := fmt.Sprintf("%s %q, QoS %d", p.Topic, p.Payload, p.QoS)
	if id := p.Properties.SubscriptionIdentifier; id != nil {
		text += fmt.Sprint(", subscription ", *id)
	}
	if p.Retain {
		text += ", retained"
	}
	if p.Duplicate {
		text += fmt.Sprint(", again as packet ", p.PacketID)
	}
	if x := p.Properties; x.ContentType != "" {
		text += fmt.Sprintf(", %s, reply to %s with %s, %v", x.ContentType, x.ResponseTopic, x.CorrelationData, x.User)
	}
	return text
}

// leave disconnects normally, and returns the device's first error.
func (d *device) leave() error { return d.leaveWith(packets.DisconnectNormalDisconnection) }

// leaveWith sends a DISCONNECT, and waits until the broker closes the connection.
func (d *device) leaveWith(reason byte) error {
	d.send(&packets.Disconnect{ReasonCode: reason, Properties: &packets.Properties{}})
	if d.err == nil {
		_, d.err = io.Copy(io.Discard, d.conn)
	}
	d.drop()
	return d.err
}

// drop closes the connection without a DISCONNECT.
func (d *device) drop() {
	if d.conn != nil {
		_ = d.conn.Close()
	}
}
