package node

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/stomptest"
)

// sessionClient is an AMQP 0-9-1 client with one channel, whose socket a test can close.
type sessionClient struct {
	*amqp091.Channel
	conn   *amqp091.Connection
	socket net.Conn
}

func trySession(t *testing.T, socket net.Conn, properties amqp091.Table) (c sessionClient, err error) {
	c.socket = socket
	login := []amqp091.Authentication{&amqp091.PlainAuth{Username: "guest", Password: "guest"}}
	t.Cleanup(func() { _ = socket.Close() })
	if c.conn, err = amqp091.Open(socket, amqp091.Config{SASL: login, Vhost: "/", Locale: "en_US", Properties: properties}); err == nil {
		c.Channel, err = c.conn.Channel()
	}
	return c, err
}

func socketTo(t *testing.T, n *Node) net.Conn {
	socket, err := nodetest.Connect("tcp", address(n, protocolAMQP))
	succeed(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	return socket
}

func openSession(t *testing.T, n *Node, properties amqp091.Table) sessionClient {
	t.Helper()
	c, err := trySession(t, socketTo(t, n), properties)
	succeed(t, err)
	return c
}

// oneJobWorker connects, receives one message of a queue without settling it, and returns the message's
// body and the socket.
type oneJobWorker func(t *testing.T, n *Node, queue string) (string, io.Closer)

func oneJobWorker091(property string) oneJobWorker {
	return func(t *testing.T, n *Node, queue string) (string, io.Closer) {
		c := openSession(t, n, amqp091.Table{property: queue})
		succeed(t, c.Qos(1, 0, false))
		deliveries, err := c.Consume(queue, "", false, false, false, false, nil)
		succeed(t, err)
		return string((<-deliveries).Body), c.socket
	}
}

func oneJobWorker10(property string, linkSeconds uint32) oneJobWorker {
	return func(t *testing.T, n *Node, queue string) (string, io.Closer) {
		socket := socketTo(t, n)
		conn, err := amqp10.NewConn(t.Context(), socket, &amqp10.ConnOptions{
			ContainerID: "worker", SASLType: amqp10.SASLTypePlain("guest", "guest"), Properties: map[string]any{property: queue},
		})
		succeed(t, err)
		s, err := conn.NewSession(t.Context(), nil)
		succeed(t, err)
		r, err := s.NewReceiver(t.Context(), "/queues/"+queue, &amqp10.ReceiverOptions{Name: queue, SourceExpiryTimeout: linkSeconds})
		succeed(t, err)
		m, err := r.Receive(t.Context(), nil)
		succeed(t, err)
		return string(m.GetData()), socket
	}
}

var sessionWorkers = map[string]oneJobWorker{
	"property":       oneJobWorker091("x-session-id"),
	"policy":         oneJobWorker091("connection_name"),
	"amqp10":         oneJobWorker10("x-session-id", 0),
	"resumable-link": oneJobWorker10("unused", 60),
	"stomp": func(t *testing.T, n *Node, queue string) (string, io.Closer) {
		c, err := connectSTOMP(t, n, "x-session-id:"+queue)
		succeed(t, err)
		succeed(t, c.Do(stomptest.New("SUBSCRIBE", "id:1", "destination:/amq/queue/"+queue, "ack:client", "prefetch-count:1")))
		m, err := c.Message()
		succeed(t, err)
		return m.Body, c
	},
}

// Each worker first loses more connections to the broker than the delivery limit allows, and then crashes.
func TestOnlyCrashesOfASessionsClientCountTowardTheDeliveryLimit(t *testing.T) {
	withTwoFrontEnds(t, func(t *testing.T, n, proxy *Node) {
		administer(t, n, "PUT", "/api/policies/%2F/p", `{"pattern":"^policy$","apply-to":"connections","definition":{"session":"connection-name"}}`)
		for queue, work := range sessionWorkers {
			administer(t, n, "PUT", "/api/queues/%2F/"+queue, `{"durable":true,"arguments":{"x-queue-type":"quorum","x-delivery-limit":2}}`)
			ch := channelOf(t, dial(t, n))
			succeed(t, ch.Publish("", queue, false, false, amqp091.Publishing{Body: []byte("poison")}))
			succeed(t, ch.Publish("", queue, false, false, amqp091.Publishing{Body: []byte("good")}))
			for range 3 {
				work(t, proxy, queue)
				nodetest.Call(t, n, "DELETE", "/api/connections/username/guest", "", 204)
				time.Sleep(time.Second)
			}
			var got []string
			for range 4 {
				body, socket := work(t, proxy, queue)
				got = append(got, body)
				succeed(t, socket.Close())
				time.Sleep(time.Second)
			}
			if fmt.Sprint(got) != "[poison poison poison good]" {
				t.Errorf("%s: with a delivery limit of 2, the crashing worker got %v", queue, got)
			}
		}
	})
}

func TestAStoppingNodeFailsNoDeliveryOfASession(t *testing.T) {
	withTwoFrontEnds(t, func(t *testing.T, n, proxy *Node) {
		administer(t, n, "PUT", "/api/policies/%2F/p", `{"pattern":"^policy$","apply-to":"connections","definition":{"session":"connection-name"}}`)
		ch := channelOf(t, dial(t, n))
		for queue, work := range sessionWorkers {
			administer(t, n, "PUT", "/api/queues/%2F/"+queue, `{"durable":true,"arguments":{"x-queue-type":"quorum","x-delivery-limit":0}}`)
			succeed(t, ch.Publish("", queue, false, false, amqp091.Publishing{Body: []byte("first")}))
			succeed(t, ch.Publish("", queue, false, false, amqp091.Publishing{Body: []byte("second")}))
			work(t, proxy, queue)
		}
		stop(t, proxy)
		for queue, work := range sessionWorkers {
			if body, _ := work(t, n, queue); body != "first" {
				t.Errorf("%s: the resumed worker got %q", queue, body)
			}
		}
	})
}

func TestAPoisonMessageOfAnMQTTSessionReachesTheDeliveryLimit(t *testing.T) {
	withMQTT(t, func(c *config.Config) { c.MQTTQueueType = "quorum" }, func(t *testing.T, n *Node) {
		administer(t, n, "PUT", "/api/policies/%2F/p", `{"pattern":"","apply-to":"queues","definition":{"delivery-limit":1}}`)
		o := mqtttest.Options{ID: "c", Persistent: true}
		device := openMQTT(t, n, o).Subscribe("t", 1).Want("SUBACK 01")
		openMQTT(t, n, mqtttest.Options{}).
			Publish(mqtttest.Message{Topic: "t", Payload: "poison", QoS: 1}).
			Publish(mqtttest.Message{Topic: "t", Payload: "good", QoS: 1})
		device.Want("t q1 #1 poison", "t q1 #2 good")
		for _, first := range []string{"t q1 #1 dup poison", "t q1 #2 dup good"} {
			succeed(t, device.Close())
			time.Sleep(time.Second)
			device = mqtttest.Dial(t, n, o).Want("CONNACK present 00", first)
		}
	})
}

// hangingUp is the socket of a library that closes it instead of answering connection.close.
type hangingUp struct{ net.Conn }

func (c hangingUp) Write(b []byte) (int, error) {
	const closeOK = "\x00\x0a\x00\x33\xce"
	if strings.HasSuffix(string(b), closeOK) {
		return len(b), c.Close()
	}
	return c.Conn.Write(b)
}

func TestOneOfTwoClientsWithOneSessionIDKeepsWorking(t *testing.T) {
	withTwoFrontEnds(t, func(t *testing.T, n, proxy *Node) {
		for id, wrap := range map[string]func(net.Conn) net.Conn{
			"answering":  func(c net.Conn) net.Conn { return c },
			"hanging up": func(c net.Conn) net.Conn { return hangingUp{c} },
		} {
			var holder, rival sessionClient
			for i := range 12 { // twice as long as the lock would last by itself
				c, err := trySession(t, wrap(socketTo(t, []*Node{n, proxy}[i%2])), amqp091.Table{"x-session-id": id})
				switch {
				case (err == nil) != (i < 4):
					t.Fatalf("%s: connection %d got %v", id, i, err)
				case err == nil:
					holder = c
				default:
					rival = c
				}
				time.Sleep(8 * time.Second)
			}
			succeed(t, holder.Qos(1, 0, false))
			_, problems := nodetest.Ask(t, n, "/api/problems")
			for _, c := range []sessionClient{holder, rival} {
				if !strings.Contains(problems, c.socket.LocalAddr().String()) {
					t.Errorf("%s: no problem names %s: %s", id, c.socket.LocalAddr(), problems)
				}
			}
			succeed(t, holder.socket.Close())
			time.Sleep(time.Second)
			openSession(t, n, amqp091.Table{"x-session-id": id})
		}
	})
}

// sharedClientID returns a node at which two MQTT clients have taken one session from each other.
func sharedClientID(t *testing.T) *Node {
	n := startChanged(t, func(c *config.Config) { c.MQTT = "127.0.0.1:0" })
	for range 7 {
		openMQTT(t, n, mqtttest.Options{ID: "twin"})
	}
	return n
}

func TestAPolicyDropsOnlyResendsByTheirMessageID(t *testing.T) {
	withTwoFrontEnds(t, func(t *testing.T, n, proxy *Node) {
		administer(t, n, "PUT", "/api/policies/%2F/p",
			`{"pattern":"^app$","apply-to":"connections","definition":{"session":"connection-name","session-dedup":"message-id"}}`)
		administer(t, n, "PUT", "/api/queues/%2F/a", `{"durable":true}`)
		administer(t, n, "PUT", "/api/queues/%2F/b", `{"durable":true}`)
		c := openSession(t, n, amqp091.Table{"connection_name": "app"})
		reconnect := func() {
			succeed(t, c.socket.Close())
			c = openSession(t, proxy, amqp091.Table{"connection_name": "app"})
		}
		publish := func(what, queue string, m amqp091.Publishing, added int) {
			t.Helper()
			before, err := c.QueueDeclarePassive(queue, true, false, false, false, nil)
			succeed(t, err)
			succeed(t, c.Publish("", queue, false, false, m))
			after, err := c.QueueDeclarePassive(queue, true, false, false, false, nil)
			if err != nil || after.Messages-before.Messages != added {
				t.Errorf("%s of %d bytes added %d messages (%v)", what, len(m.Body), after.Messages-before.Messages, err)
			}
		}
		receive := func() amqp091.Delivery {
			d, _, err := c.Get("a", false)
			succeed(t, err)
			return d
		}
		for _, size := range []int{10, 1500 << 10} {
			_, err := c.QueuePurge("a", false)
			succeed(t, err)
			m := amqp091.Publishing{MessageId: fmt.Sprint(size), Body: make([]byte, size), Headers: amqp091.Table{"x": 1, "y": 2, "z": 3}}
			publish("a new message", "a", m, 1)
			publish("a second destination", "b", m, 1)
			m.Body[0]++
			publish("another body", "a", m, 1)
			m.Headers["x"] = amqp091.Table{"tries": 1, "of": 3}
			publish("another header", "a", m, 1)
			reconnect()
			m.Timestamp = time.Now()
			publish("a resend", "a", m, 0)
			receive()
			publish("a retry", "a", m, 1)
			publish("a result", "b", m, 1)
			reconnect()
			succeed(t, receive().Ack(false))
			publish("a retry after a redelivery", "a", m, 1)
			publish("a result that is repeated after a redelivery", "b", m, 0)
		}
	})
}

func TestAStreamReaderContinuesHoweverItHasStopped(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		feeder := channelOf(t, dial(t, n))
		for i, steps := range []string{"crash", "disconnect", "close disconnect", "cancel crash", "requeue cancel close disconnect"} {
			stream := fmt.Sprint("s", i)
			administer(t, n, "PUT", "/api/queues/%2F/"+stream, `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
			read := func(bodies ...string) (sessionClient, <-chan amqp091.Delivery) {
				c := openSession(t, n, amqp091.Table{"x-session-id": stream, "x-session-on-close": "keep"})
				succeed(t, c.Qos(10, 0, false))
				deliveries, err := c.Consume(stream, "reader", false, false, false, false, amqp091.Table{"x-stream-offset": "next"})
				succeed(t, err)
				for _, body := range bodies {
					succeed(t, feeder.Publish("", stream, false, false, amqp091.Publishing{Body: []byte(body)}))
				}
				return c, deliveries
			}
			c, deliveries := read("finished", "prefetched")
			succeed(t, (<-deliveries).Ack(false))
			prefetched := <-deliveries
			actions := map[string]func() error{
				"requeue":    func() error { return prefetched.Reject(true) },
				"cancel":     func() error { return c.Cancel("reader", false) },
				"close":      c.Close,
				"disconnect": c.conn.Close,
				"crash":      c.socket.Close,
			}
			for step := range strings.FieldsSeq(steps) {
				succeed(t, actions[step]())
			}
			time.Sleep(time.Second)
			_, deliveries = read("new")
			if body := string((<-deliveries).Body); body != "prefetched" {
				t.Errorf("after %q the reader continues with the message %q", steps, body)
			}
		}
	})
}
