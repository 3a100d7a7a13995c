package node

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/internal/stomptest"
)

// ordinaryClient is one connection in any protocol. Its queues are bound to amq.topic by their names.
type ordinaryClient struct {
	socket  net.Conn
	publish func(body string) error
	// receive returns the next job. Without a queue of jobs it waits for the end of the connection.
	receive func() (body string, acknowledge func(), err error)
}

// clientPlan says what an ordinaryClient does.
type clientPlan struct {
	from, to string        // queues; from may be empty
	confirms bool          // publish waits for the confirm; receive must not be called
	lag      time.Duration // the client sees the broker's close so much later
}

// ordinaryPrefetch is the broker's default for MQTT.
const ordinaryPrefetch = 10

var ordinaryClients = map[string]func(*testing.T, *Node, clientPlan) ordinaryClient{
	"one-channel":  func(t *testing.T, n *Node, p clientPlan) ordinaryClient { return ordinaryOver091(t, n, p, false) },
	"two-channels": func(t *testing.T, n *Node, p clientPlan) ordinaryClient { return ordinaryOver091(t, n, p, true) },
	"amqp10":       ordinaryOver10,
	"mqtt":         ordinaryOverMQTT,
	"stomp":        ordinaryOverSTOMP,
}

// laggingConn delays the input of a client.
type laggingConn struct {
	net.Conn
	lag time.Duration
}

func (c laggingConn) Read(b []byte) (int, error) {
	defer time.Sleep(c.lag)
	return c.Conn.Read(b)
}

func ordinaryOver091(t *testing.T, n *Node, p clientPlan, twoChannels bool) ordinaryClient {
	socket := laggingConn{connectTo(t, n, "amqp"), p.lag}
	login := []amqp.Authentication{&amqp.PlainAuth{Username: "ann", Password: "secret"}}
	conn, err := amqp.Open(socket, amqp.Config{SASL: login, Vhost: "/", Locale: "en_US"})
	wantSuccess(t, err)
	in, err := conn.Channel()
	wantSuccess(t, err)
	out := in
	if twoChannels {
		out, err = conn.Channel()
		wantSuccess(t, err)
	}
	if p.confirms {
		wantSuccess(t, out.Confirm(false))
	}
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))
	var jobs <-chan amqp.Delivery
	if p.from != "" {
		wantSuccess(t, in.Qos(ordinaryPrefetch, 0, false))
		jobs, err = in.Consume(p.from, "", false, false, false, false, nil)
		wantSuccess(t, err)
	}
	return ordinaryClient{
		socket: socket,
		publish: func(body string) error {
			confirm, err := out.PublishWithDeferredConfirm("amq.topic", p.to, false, false, amqp.Publishing{Body: []byte(body)})
			if err == nil && p.confirms && !confirm.Wait() {
				return amqp.ErrClosed
			}
			return err
		},
		receive: func() (string, func(), error) {
			select {
			case d, ok := <-jobs:
				if ok {
					return string(d.Body), func() { _ = d.Ack(false) }, nil
				}
			case <-closed:
			}
			return "", nil, amqp.ErrClosed
		},
	}
}

// ordinaryOver10 imitates the libraries that keep a worker's messages while they have no credit, as
// Proton and rhea do.
func ordinaryOver10(t *testing.T, n *Node, p clientPlan) ordinaryClient {
	ctx, socket := t.Context(), laggingConn{connectTo(t, n, "amqp"), p.lag}
	conn, err := amqp10.NewConn(ctx, socket, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("ann", "secret")})
	wantSuccess(t, err)
	s, err := conn.NewSession(ctx, nil)
	wantSuccess(t, err)
	sender, err := s.NewSender(ctx, "/exchanges/amq.topic/"+p.to, nil)
	wantSuccess(t, err)
	send := func(body string) error {
		return sender.Send(ctx, amqp10.NewMessage([]byte(body)), &amqp10.SendOptions{Settled: !p.confirms})
	}
	if p.from == "" {
		return ordinaryClient{socket, send, func() (string, func(), error) {
			<-conn.Done()
			return "", nil, net.ErrClosed
		}}
	}
	receiver, err := s.NewReceiver(ctx, "/queues/"+p.from, &amqp10.ReceiverOptions{Credit: ordinaryPrefetch})
	wantSuccess(t, err)
	unsent := make(chan string, 1000)
	go func() {
		for body := range unsent {
			_ = send(body)
		}
	}()
	return ordinaryClient{
		socket: socket,
		publish: func(body string) error {
			unsent <- body
			time.Sleep(time.Millisecond)
			return nil
		},
		receive: func() (string, func(), error) {
			m, err := receiver.Receive(ctx, nil)
			if err != nil {
				close(unsent)
				return "", nil, err
			}
			return string(m.GetData()), func() { _ = receiver.AcceptMessage(ctx, m) }, nil
		},
	}
}

// ordinaryOverMQTT takes its jobs from a persistent session's subscription.
func ordinaryOverMQTT(t *testing.T, n *Node, p clientPlan) ordinaryClient {
	c := mqtttest.Dial(t, n, mqtttest.Options{Version: 4, ID: p.to, User: "ann", Persistent: true})
	if c.Next() == "CONNACK 00" && p.from != "" {
		c.Subscribe(p.from, 1).Want("SUBACK 01")
	}
	return ordinaryClient{
		socket: c,
		publish: func(body string) error {
			m := mqtttest.Message{Topic: p.to, Payload: body}
			if p.confirms {
				m.QoS = 1
			}
			c.Publish(m)
			if p.confirms && c.Next() != "PUBACK #1" {
				return net.ErrClosed
			}
			return nil
		},
		receive: func() (string, func(), error) {
			words := strings.Fields(c.Next())
			if words[0] != p.from {
				time.Sleep(p.lag)
				return "", nil, errors.New(words[0])
			}
			id, err := strconv.Atoi(words[2][1:])
			return words[len(words)-1], func() { c.Ack(mqtttest.Puback, id) }, err
		},
	}
}

func ordinaryOverSTOMP(t *testing.T, n *Node, p clientPlan) ordinaryClient {
	c := stomptest.On(laggingConn{connectTo(t, n, "stomp"), p.lag})
	_, err := c.Connect("login:ann", "passcode:secret")
	wantSuccess(t, err)
	if p.from != "" {
		prefetch := fmt.Sprint("prefetch-count:", ordinaryPrefetch)
		wantSuccess(t, c.Do(stomptest.New("SUBSCRIBE", "id:0", "destination:/amq/queue/"+p.from, "ack:client-individual", prefetch)))
	}
	return ordinaryClient{
		socket: c,
		publish: func(body string) error {
			if p.confirms {
				return c.Do(stomptest.Send("/topic/"+p.to, body))
			}
			return c.Post(stomptest.Send("/topic/"+p.to, body))
		},
		receive: func() (string, func(), error) {
			f, err := c.Message()
			return f.Body, func() { _ = c.Post(stomptest.New("ACK", "id:"+f.Headers["ack"])) }, err
		},
	}
}

// work takes jobs until the connection ends. It publishes each job with padding, and then acknowledges.
func (c ordinaryClient) work(jobTime time.Duration, padding int) {
	defer c.socket.Close()
	for {
		body, acknowledge, err := c.receive()
		if err != nil {
			return
		}
		time.Sleep(jobTime)
		if c.publish(body+strings.Repeat(" ", padding)) == nil {
			acknowledge()
		}
	}
}

// produce publishes numbers until the client notices the end of its connection. It returns those that
// caused no error.
func (c ordinaryClient) produce(confirms bool) (sent []string) {
	defer c.socket.Close()
	ended := make(chan struct{})
	if !confirms {
		go func() {
			defer close(ended)
			_, _, _ = c.receive()
		}()
	}
	for {
		select {
		case <-ended:
			return sent
		case <-time.After(37*time.Millisecond + time.Microsecond): // never at the instant of another event
		}
		body := strconv.Itoa(len(sent))
		if c.publish(body) != nil {
			return sent
		}
		sent = append(sent, body)
	}
}
