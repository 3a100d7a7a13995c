package node

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/sidecar"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// awayWithBacklog leaves a session of the user "device" with one waiting message.
func awayWithBacklog(t *testing.T, n *Node, filter string) mqtttest.Options {
	nodetest.NewUser(t, n, "device", ".*", ".*", ".*")
	o := mqtttest.Options{ID: "c", User: "device", Persistent: true}
	succeed(t, openMQTT(t, n, o).Subscribe(filter, 1).Want("SUBACK 01").Close())
	settle()
	publishAll(t, n, mqtttest.Message{Topic: "t", Payload: "waits", QoS: 1})
	return o
}

func wantPayloads(t *testing.T, c *mqtttest.Client, payloads ...string) {
	t.Helper()
	for _, payload := range payloads {
		if got := c.Next(); !strings.Contains(got, payload) {
			t.Errorf("got %s, want the message %q", got, payload)
		}
	}
}

func TestAnMQTTSessionOutlastsANarrowedPermission(t *testing.T) {
	for name, c := range map[string]struct{ configure, write, read, topics, connack string }{
		"configure": {"", ".*", ".*", ".*", "CONNACK present 00"},
		"write":     {".*", "", ".*", ".*", "CONNACK present 00"},
		"queue":     {".*", ".*", "^amq", ".*", "CONNACK 87"},
		"exchange":  {".*", ".*", "^mqtt", ".*", "CONNACK 87"},
		"topic":     {".*", ".*", ".*", "^other", "CONNACK 87"},
	} {
		for _, filter := range []string{"t", "$share/g/t"} {
			t.Run(name+" "+filter, func(t *testing.T) {
				withMQTT(t, nil, func(t *testing.T, n *Node) {
					o := awayWithBacklog(t, n, filter)
					nodetest.Permit(t, n, "device", c.configure, c.write, c.read, 204)
					permitTopics(t, n, c.topics)
					succeed(t, mqtttest.Dial(t, n, o).Want(c.connack).Conn.Close())
					settle()
					if c.connack == "CONNACK 87" {
						const withoutExpiry = "\x05\xc0\x00\x00\x00" // version 5, a login, no Clean Start, no properties
						login := mqtttest.Text("c") + mqtttest.Text("device") + mqtttest.Text("secret")
						mqtttest.DialOnly(t, n, 5).Send(0x10, mqtttest.Text("MQTT")+withoutExpiry+login).Want(c.connack, "closed")
					}
					nodetest.Permit(t, n, "device", ".*", ".*", ".*", 204)
					nodetest.Call(t, n, "DELETE", "/api/topic-permissions/%2F/device", "", 204)
					publishAll(t, n, mqtttest.Message{Topic: "t", Payload: "later", QoS: 1})
					wantPayloads(t, mqtttest.Dial(t, n, o).Want("CONNACK present 00"), "waits", "later")
				})
			})
		}
	}
}

func TestARefusedHeirTakesNothingOfASession(t *testing.T) {
	for name, restrict := range map[string]func(*testing.T, *Node){
		"permissions": func(t *testing.T, n *Node) { nodetest.Permit(t, n, "heir", "", "", "", 204) },
		"topic": func(t *testing.T, n *Node) {
			nodetest.Call(t, n, "PUT", "/api/topic-permissions/%2F/heir", `{"exchange":"amq.topic","write":"","read":"^other"}`, 201)
		},
		"connection limit": func(t *testing.T, n *Node) {
			nodetest.Call(t, n, "PUT", "/api/user-limits/heir/max-connections", `{"value":0}`, 204)
		},
	} {
		for _, persistent := range []bool{true, false} {
			withMQTT(t, nil, func(t *testing.T, n *Node) {
				o := awayWithBacklog(t, n, "$share/g/t")
				nodetest.Call(t, n, "DELETE", "/api/users/device", "", 204)
				nodetest.NewUser(t, n, "heir", ".*", ".*", ".*")
				restrict(t, n)
				heir := mqtttest.Options{ID: "c", User: "heir", Persistent: persistent}
				if got := mqtttest.Dial(t, n, heir).Next(); strings.HasSuffix(got, " 00") {
					t.Errorf("%s: the heir got %s", name, got)
				}
				settle()
				nodetest.NewUser(t, n, "device", ".*", ".*", ".*")
				wantPayloads(t, mqtttest.Dial(t, n, o).Want("CONNACK present 00"), "waits")
			})
		}
	}
}

// listedDepth returns the number of messages in a queue, which may be exclusive, or -1 if it does not exist.
func listedDepth(t *testing.T, n *Node, queue string) int {
	q := struct{ Messages int }{-1}
	_, body := nodetest.Ask(t, n, "/api/queues/%2F/"+queue)
	succeed(t, json.Unmarshal([]byte(body), &q))
	return q.Messages
}

func TestARevokedConsumerLeavesItsQueuesWhole(t *testing.T) {
	queues := map[string]string{
		"auto":    `{"durable":true,"auto_delete":true}`,
		"limited": `{"durable":true,"arguments":{"x-queue-type":"quorum","x-delivery-limit":0}}`,
	}
	consumeAll := func(t *testing.T, ch *amqp091.Channel) {
		for queue := range queues {
			_, err := ch.Consume(queue, "", false, false, false, false, nil)
			succeed(t, err)
		}
	}
	direct := func(autoAck bool) func(*testing.T, *Node) {
		return func(t *testing.T, n *Node) {
			_, ch := nodetest.ChannelAs(t, n, "ann")
			if autoAck { // the endpoint then ends the attachment itself
				nodetest.Call(t, n, "PUT", "/api/queues/%2F/idle", `{"durable":true}`, 201)
				_, err := ch.Consume("idle", "", true, false, false, false, nil)
				succeed(t, err)
			}
			consumeAll(t, ch)
		}
	}
	consumers := map[string]func(*testing.T, *Node){
		"0-9-1":               direct(false),
		"0-9-1 with auto-ack": direct(true),
		"named session":       func(t *testing.T, n *Node) { consumeAll(t, sessionOfUser(t, n, "ann").Channel) },
		"sidecar": func(t *testing.T, n *Node) {
			s, err := sidecar.New(sidecar.Options{
				URLs:        []string{nodetest.Address(n, protocolAMQP)},
				DialContext: nodetest.Host().DialContext,
				Logger:      nodetest.Logger(t, "sidecar"),
			})
			succeed(t, err)
			t.Cleanup(func() { _ = s.Shutdown(context.Background()) })
			c, err := amqp091.DialConfig("amqp://ann:secret@sidecar/", amqp091.Config{Dial: s.Dial})
			succeed(t, err)
			ch, err := c.Channel()
			succeed(t, err)
			consumeAll(t, ch)
		},
		"1.0": func(t *testing.T, n *Node) {
			ctx := context.Background()
			c, err := amqp10.NewConn(ctx, socketTo(t, n), &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("ann", "secret")})
			succeed(t, err)
			t.Cleanup(func() { _ = c.Close() })
			s, err := c.NewSession(ctx, nil)
			succeed(t, err)
			for queue := range queues {
				_, err := s.NewReceiver(ctx, "/queues/"+queue, nil)
				succeed(t, err)
			}
		},
	}
	for how, revoke := range map[string]func(*testing.T, *Node){
		"read":    func(t *testing.T, n *Node) { allowReading(t, n, "ann", "nothing") },
		"vhost":   revocations["without permissions"],
		"deleted": revocations["deleted"],
	} {
		for name, consume := range consumers {
			t.Run(how+", "+name, func(t *testing.T) {
				withMQTT(t, nil, func(t *testing.T, n *Node) {
					allowReading(t, n, "ann", ".*")
					ch, err := nodetest.Dial(t, n).Channel()
					succeed(t, err)
					for queue, definition := range queues {
						nodetest.Call(t, n, "PUT", "/api/queues/%2F/"+queue, definition, 201)
						succeed(t, ch.Publish("", queue, false, false, amqp091.Publishing{}))
					}
					consume(t, n)
					settle()
					revoke(t, n)
					time.Sleep(10 * time.Second)
					for queue := range queues {
						if got := listedDepth(t, n, queue); got != 1 {
							t.Errorf("the queue %s has %d messages", queue, got)
						}
					}
				})
			})
		}
	}
}

func TestAnExclusiveQueueOutlastsTheLossOfReadPermission(t *testing.T) {
	for _, autoDelete := range []bool{false, true} {
		withMQTT(t, nil, func(t *testing.T, n *Node) {
			allowReading(t, n, "ann", ".*")
			conn, ch := nodetest.ChannelAs(t, n, "ann")
			_, err := ch.QueueDeclare("own", false, autoDelete, true, false, nil)
			succeed(t, err)
			succeed(t, ch.Publish("", "own", false, false, amqp091.Publishing{Body: []byte("waits")}))
			deliveries, err := ch.Consume("own", "", false, false, false, false, nil)
			succeed(t, err)
			<-deliveries
			closed := ch.NotifyClose(make(chan *amqp091.Error, 1))
			allowReading(t, n, "ann", "nothing")
			if e := <-closed; e == nil || e.Code != amqp091.AccessRefused {
				t.Errorf("the channel was closed with %v", e)
			}
			time.Sleep(10 * time.Second)
			allowReading(t, n, "ann", ".*")
			ch, err = conn.Channel()
			succeed(t, err)
			if d, _, err := ch.Get("own", true); string(d.Body) != "waits" {
				t.Errorf("got %q, %v", d.Body, err)
			}
		})
	}
}
