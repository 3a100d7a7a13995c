//go:build interop

package soak

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/eclipse/paho.golang/packets"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/stomptest"
)

const prefetch = 10

type (
	// sendFunc publishes a message. It returns nil only if the broker has confirmed the message.
	sendFunc func(body []byte) error
	// receiveFunc waits for a delivery.
	receiveFunc func() (body []byte, ack func() error, err error)
)

// A role logs in as a queue's publisher or consumer. The caller closes the connection and ends ctx
// together, which interrupts any call.
type role[F sendFunc | receiveFunc] struct {
	listener string
	open     func(ctx context.Context, conn net.Conn, queue string) (F, error)
}

type protocol struct {
	name      string
	publisher role[sendFunc]
	consumer  role[receiveFunc]
}

// The HTTP API removes a message before it sends the reply, so its messages have another consumer.
var protocols = []protocol{
	{"amqp091", role[sendFunc]{"amqps", publish091}, role[receiveFunc]{"amqps", consume091}},
	{"amqp10", role[sendFunc]{"amqps", publish10}, role[receiveFunc]{"amqps", consume10}},
	{"mqtt", role[sendFunc]{"mqtts", publishMQTT}, role[receiveFunc]{"mqtts", consumeMQTT}},
	{"stomp", role[sendFunc]{"stomps", publishSTOMP}, role[receiveFunc]{"stomps", consumeSTOMP}},
	{"web-mqtt", role[sendFunc]{"web-mqtts", publishMQTT}, role[receiveFunc]{"web-mqtts", consumeMQTT}},
	{"web-stomp", role[sendFunc]{"web-stomps", publishSTOMP}, role[receiveFunc]{"web-stomps", consumeSTOMP}},
	{"http", role[sendFunc]{"admin", publishHTTP}, role[receiveFunc]{"amqps", consume091}},
}

func channel091(conn net.Conn) (*amqp091.Channel, error) {
	login := &amqp091.PlainAuth{Username: "guest", Password: "guest"}
	c, err := amqp091.Open(conn, amqp091.Config{SASL: []amqp091.Authentication{login}, Vhost: "/", Locale: "en_US"})
	if err != nil {
		return nil, err
	}
	return c.Channel()
}

func publish091(ctx context.Context, conn net.Conn, queue string) (sendFunc, error) {
	ch, err := channel091(conn)
	if err != nil {
		return nil, err
	}
	return func(body []byte) error {
		confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp091.Publishing{Body: body})
		if err != nil {
			return err
		}
		if acked, err := confirm.WaitContext(ctx); !acked {
			return errors.Join(errors.New("no confirm"), err)
		}
		return nil
	}, ch.Confirm(false)
}

func consume091(_ context.Context, conn net.Conn, queue string) (receiveFunc, error) {
	ch, err := channel091(conn)
	if err != nil {
		return nil, err
	}
	if err := ch.Qos(prefetch, 0, false); err != nil {
		return nil, err
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	return func() ([]byte, func() error, error) {
		d, open := <-deliveries
		if !open {
			return nil, nil, io.EOF
		}
		return d.Body, func() error { return d.Ack(false) }, nil
	}, err
}

func session10(ctx context.Context, conn net.Conn) (*amqp10.Session, error) {
	c, err := amqp10.NewConn(ctx, conn, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest"), HostName: "vhost:/"})
	if err != nil {
		return nil, err
	}
	return c.NewSession(ctx, nil)
}

func publish10(ctx context.Context, conn net.Conn, queue string) (sendFunc, error) {
	session, err := session10(ctx, conn)
	if err != nil {
		return nil, err
	}
	sender, err := session.NewSender(ctx, "/queues/"+queue, nil)
	return func(body []byte) error {
		receipt, err := sender.SendWithReceipt(ctx, amqp10.NewMessage(body), nil)
		if err != nil {
			return err
		}
		state, err := receipt.Wait(ctx)
		if _, accepted := state.(*amqp10.StateAccepted); !accepted {
			return errors.Join(fmt.Errorf("the outcome is %T", state), err)
		}
		return nil
	}, err
}

func consume10(ctx context.Context, conn net.Conn, queue string) (receiveFunc, error) {
	session, err := session10(ctx, conn)
	if err != nil {
		return nil, err
	}
	receiver, err := session.NewReceiver(ctx, "/queues/"+queue, &amqp10.ReceiverOptions{Credit: prefetch})
	return func() ([]byte, func() error, error) {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return nil, nil, err
		}
		return m.GetData(), func() error { return receiver.AcceptMessage(ctx, m) }, nil
	}, err
}

// writeMQTT sends a packet in one write.
func writeMQTT(conn net.Conn, p io.WriterTo) error {
	var packet bytes.Buffer
	_, _ = p.WriteTo(&packet) // a Buffer does not fail
	_, err := conn.Write(packet.Bytes())
	return err
}

// exchangeMQTT sends a packet, and returns an error unless the reply reports success.
func exchangeMQTT(conn net.Conn, p io.WriterTo) error {
	if err := writeMQTT(conn, p); err != nil {
		return err
	}
	reply, err := packets.ReadPacket(conn)
	if err != nil {
		return err
	}
	code := byte(packets.PubackUnspecifiedError)
	switch r := reply.Content.(type) {
	case *packets.Connack:
		code = r.ReasonCode
	case *packets.Puback:
		code = r.ReasonCode
	}
	if code >= packets.PubackUnspecifiedError {
		return fmt.Errorf("the reply is %v", reply)
	}
	return nil
}

func connectMQTT(conn net.Conn, id string, expirySeconds uint32) error {
	return exchangeMQTT(conn, &packets.Connect{
		ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: id, CleanStart: expirySeconds == 0, KeepAlive: 60,
		Properties: &packets.Properties{SessionExpiryInterval: &expirySeconds, ReceiveMaximum: new(uint16(prefetch))},
	})
}

func publishMQTT(_ context.Context, conn net.Conn, topic string) (sendFunc, error) {
	return func(body []byte) error {
		return exchangeMQTT(conn, &packets.Publish{PacketID: 1, QoS: 1, Topic: topic, Payload: body, Properties: &packets.Properties{}})
	}, connectMQTT(conn, topic+"-publisher", 0)
}

func consumeMQTT(_ context.Context, conn net.Conn, topic string) (receiveFunc, error) {
	if err := connectMQTT(conn, topic, 3600); err != nil {
		return nil, err
	}
	filters := []packets.SubOptions{{Topic: topic, QoS: 1}}
	if err := writeMQTT(conn, &packets.Subscribe{PacketID: 1, Subscriptions: filters, Properties: &packets.Properties{}}); err != nil {
		return nil, err
	}
	var arrived []*packets.Publish // the deliveries of a resumed session may precede the SUBACK
	readUntil := func(kind byte) error {
		for {
			p, err := packets.ReadPacket(conn)
			if err != nil {
				return err
			}
			if publish, ok := p.Content.(*packets.Publish); ok {
				arrived = append(arrived, publish)
			}
			if p.Type == kind {
				return nil
			}
		}
	}
	return func() ([]byte, func() error, error) {
		if len(arrived) == 0 {
			if err := readUntil(packets.PUBLISH); err != nil {
				return nil, nil, err
			}
		}
		next := arrived[0]
		arrived = arrived[1:]
		ack := &packets.Puback{PacketID: next.PacketID, Properties: &packets.Properties{}}
		return next.Payload, func() error { return writeMQTT(conn, ack) }, nil
	}, readUntil(packets.SUBACK)
}

func publishSTOMP(_ context.Context, conn net.Conn, queue string) (sendFunc, error) {
	c := stomptest.On(conn)
	_, err := c.Connect()
	return func(body []byte) error { return c.Do(stomptest.Send("/amq/queue/"+queue, string(body))) }, err
}

func consumeSTOMP(_ context.Context, conn net.Conn, queue string) (receiveFunc, error) {
	c := stomptest.On(conn)
	if _, err := c.Connect(); err != nil {
		return nil, err
	}
	subscribe := stomptest.New("SUBSCRIBE", "id:1", "destination:/amq/queue/"+queue, "ack:client-individual",
		fmt.Sprint("prefetch-count:", prefetch))
	return func() ([]byte, func() error, error) {
		m, err := c.Message()
		return []byte(m.Body), func() error { return c.Post(stomptest.New("ACK", "id:"+m.Headers["ack"])) }, err
	}, c.Do(subscribe)
}

func publishHTTP(ctx context.Context, conn net.Conn, queue string) (sendFunc, error) {
	replies := bufio.NewReader(conn)
	return func(body []byte) error {
		message := fmt.Sprintf(`{"properties":{},"routing_key":%q,"payload_encoding":"base64","payload":"%s"}`,
			queue, base64.StdEncoding.EncodeToString(body))
		target := "https://" + conn.RemoteAddr().String() + "/api/exchanges/%2F/amq.default/publish"
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, target, strings.NewReader(message))
		if err != nil {
			return err
		}
		request.SetBasicAuth("guest", "guest")
		request.Header.Set("Content-Type", "application/json")
		if err := request.Write(conn); err != nil {
			return err
		}
		reply, err := http.ReadResponse(replies, request)
		if err != nil {
			return err
		}
		text, err := io.ReadAll(reply.Body)
		if !bytes.Contains(text, []byte(`"routed":true`)) {
			return errors.Join(fmt.Errorf("%s: %s", reply.Status, text), err)
		}
		return nil
	}, nil
}
