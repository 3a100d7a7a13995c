package simulation

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/eclipse/paho.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/stomptest"
)

const (
	oneChannel  = "AMQP 0-9-1"
	twoChannels = "AMQP 0-9-1 with two channels"
	byAMQP10    = "AMQP 1.0"
	bySTOMP     = "STOMP"
	byMQTT      = "MQTT"
)

// carelessProtocols has the functions that connect a link, and start its reader.
var carelessProtocols = map[string]func(*carelessLink, context.Context) error{
	oneChannel:  (*carelessLink).openV091,
	twoChannels: (*carelessLink).openV091,
	byAMQP10:    (*carelessLink).openV10,
	bySTOMP:     (*carelessLink).openSTOMP,
	byMQTT:      (*carelessLink).openMQTT,
}

func (l *carelessLink) openV091(ctx context.Context) error {
	config := amqp.Config{Heartbeat: 2 * time.Second, Dial: func(_, _ string) (net.Conn, error) { return l.dial(ctx, amqpPort) }}
	if l.session != "" {
		config.Properties = amqp.Table{"x-session-id": l.session}
	}
	conn, err := amqp.DialConfig(l.node.AMQPURL()+l.application.name, config)
	if err != nil {
		return err
	}
	if l.channel, err = conn.Channel(); err != nil {
		return err
	}
	l.publish = func(body string) error {
		return l.channel.Publish(jobExchange, l.to, false, false, amqp.Publishing{Body: []byte(body)})
	}
	if l.from == "" {
		closed := l.channel.NotifyClose(make(chan *amqp.Error, 1))
		l.read(ctx, func() (carelessDelivery, error) {
			<-closed
			return carelessDelivery{}, errDisconnected
		})
		return nil
	}
	consuming := l.channel
	if l.protocol == twoChannels {
		if consuming, err = conn.Channel(); err != nil {
			return err
		}
	}
	return l.consumeV091(ctx, consuming)
}

func (l *carelessLink) consumeV091(ctx context.Context, ch *amqp.Channel) error {
	if err := ch.Qos(l.prefetch, 0, false); err != nil {
		return err
	}
	deliveries, err := ch.Consume(l.from, l.name, l.autoAck, false, false, false, nil)
	if err != nil {
		return err
	}
	l.read(ctx, func() (carelessDelivery, error) {
		d, connected := <-deliveries
		if !connected {
			return carelessDelivery{}, errDisconnected
		}
		return carelessDelivery{body: string(d.Body), v091: d, acknowledge: func() error {
			if l.autoAck {
				return nil
			}
			return d.Ack(false)
		}}, nil
	})
	return nil
}

// beginV10 logs in by AMQP 1.0, and begins a session.
func beginV10(ctx context.Context, socket net.Conn, vhost string) (*amqp10.Conn, *amqp10.Session, error) {
	options := &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(user, password), HostName: "vhost:" + vhost}
	conn, err := amqp10.NewConn(ctx, socket, options)
	if err != nil {
		return nil, nil, err
	}
	session, err := conn.NewSession(ctx, nil)
	return conn, session, err
}

func (l *carelessLink) openV10(ctx context.Context) error {
	socket, err := l.dial(ctx, amqpPort)
	if err != nil {
		return err
	}
	conn, session, err := beginV10(ctx, socket, l.application.name)
	if err != nil {
		return err
	}
	presettled := &amqp10.SenderOptions{SettlementMode: amqp10.SenderSettleModeSettled.Ptr()}
	sender, err := session.NewSender(ctx, "/exchanges/"+jobExchange+"/"+l.to, presettled)
	if err != nil {
		return err
	}
	l.publish = func(body string) error { return sender.Send(ctx, amqp10.NewMessage([]byte(body)), nil) }
	if l.from == "" {
		l.read(ctx, func() (carelessDelivery, error) {
			<-conn.Done()
			return carelessDelivery{}, errDisconnected
		})
		return nil
	}
	receiver, err := session.NewReceiver(ctx, "/queues/"+l.from, &amqp10.ReceiverOptions{Credit: int32(l.prefetch)})
	if err != nil {
		return err
	}
	l.read(ctx, func() (carelessDelivery, error) {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return carelessDelivery{}, err
		}
		return carelessDelivery{body: string(m.GetData()), acknowledge: func() error { return receiver.AcceptMessage(ctx, m) }}, nil
	})
	return nil
}

func (l *carelessLink) openSTOMP(ctx context.Context) error {
	socket, err := l.dial(ctx, stompPort)
	if err != nil {
		return err
	}
	client := stomptest.On(socket)
	login := []string{"login:" + user, "passcode:" + password, "host:" + l.application.name}
	if l.session != "" {
		login = append(login, "x-session-id:"+l.session)
	}
	if _, err := client.Connect(login...); err != nil {
		return err
	}
	l.publish = func(body string) error { return client.Post(stomptest.Send("/topic/"+l.to, body)) }
	l.read(ctx, func() (carelessDelivery, error) {
		f, err := client.Next()
		if err == nil && f.Command != "MESSAGE" {
			err = f
		}
		ack := stomptest.New("ACK", "id:"+f.Headers["ack"])
		return carelessDelivery{body: f.Body, acknowledge: func() error { return client.Post(ack) }}, err
	})
	if l.from == "" {
		return nil
	}
	prefetch := fmt.Sprint("prefetch-count:", l.prefetch)
	return client.Post(stomptest.New("SUBSCRIBE", "id:s", "destination:/amq/queue/"+l.from, "ack:client-individual", prefetch))
}

// openMQTT publishes at QoS 0. Instead of a queue, it consumes a persistent subscription of QoS 1.
func (l *carelessLink) openMQTT(ctx context.Context) error {
	socket, err := l.dial(ctx, mqttPort)
	if err != nil {
		return err
	}
	c := mqttSocket{bufio.NewReader(socket), bufio.NewWriter(socket)}
	err = c.request(&packets.Connect{
		ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: l.name,
		UsernameFlag: true, Username: l.application.name + ":" + user, PasswordFlag: true, Password: []byte(password),
		Properties: &packets.Properties{SessionExpiryInterval: new(uint32(1 << 30)), ReceiveMaximum: new(uint16(max(l.prefetch, 1)))},
	})
	if err == nil && l.from != "" && !l.hasConnected.Load() {
		err = c.request(&packets.Subscribe{PacketID: 1, Subscriptions: []packets.SubOptions{{Topic: l.from, QoS: 1}}})
	}
	if err != nil {
		return err
	}
	l.publish = func(body string) error { return c.send(&packets.Publish{Topic: l.to, Payload: []byte(body)}) }
	l.read(ctx, c.nextDelivery)
	return nil
}

// mqttSocket sends single packets, because Paho's client delays acknowledgements.
type mqttSocket struct {
	in  *bufio.Reader
	out *bufio.Writer
}

func (c mqttSocket) send(packet io.WriterTo) error {
	if _, err := packet.WriteTo(c.out); err != nil {
		return err
	}
	return c.out.Flush()
}

// request sends CONNECT or SUBSCRIBE, and returns an error unless the broker accepts it.
func (c mqttSocket) request(packet io.WriterTo) error {
	if err := c.send(packet); err != nil {
		return err
	}
	reply, err := packets.ReadPacket(c.in)
	if err != nil {
		return err
	}
	if x, ok := reply.Content.(*packets.Connack); ok && x.ReasonCode == packets.ConnackSuccess {
		return nil
	}
	if x, ok := reply.Content.(*packets.Suback); ok && x.Reasons[0] == packets.SubackGrantedQoS1 {
		return nil
	}
	return fmt.Errorf("the reply is %v", reply)
}

func (c mqttSocket) nextDelivery() (carelessDelivery, error) {
	packet, err := packets.ReadPacket(c.in)
	if err != nil {
		return carelessDelivery{}, err
	}
	p, ok := packet.Content.(*packets.Publish)
	if !ok {
		return carelessDelivery{}, errDisconnected
	}
	ack := &packets.Puback{PacketID: p.PacketID}
	return carelessDelivery{body: string(p.Payload), acknowledge: func() error { return c.send(ack) }}, nil
}
