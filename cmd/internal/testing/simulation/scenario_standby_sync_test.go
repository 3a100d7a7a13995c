package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

// messageExit is one way in which a message leaves the broker.
type messageExit struct {
	routingKey string
	receive    func() string // returns a text with the body once that has arrived, or an error's text
}

func consumerExit(c scriptedClient, queue string, noAck bool) messageExit {
	deliveries := c.subscribe(queue, noAck)
	return messageExit{queue, func() string { return string((<-deliveries).Body) }}
}

// openSession10 connects an AMQP 1.0 client that stays until the simulation ends.
func (n *Node) openSession10() *amqp10.Session {
	w, ctx := n.world, context.Background()
	socket, err := w.Clients.DialContext(ctx, "tcp", n.Name+amqpPort)
	w.Must("connect", err)
	w.Cleanup(func() { _ = socket.Close() })
	conn, err := amqp10.NewConn(ctx, socket, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(user, password)})
	w.Must("open a connection", err)
	session, err := conn.NewSession(ctx, nil)
	w.Must("begin a session", err)
	return session
}

// receiverExit attaches an AMQP 1.0 receiver.
func receiverExit(n *Node, queue string) messageExit {
	w, ctx := n.world, context.Background()
	receiver, err := n.openSession10().NewReceiver(ctx, "/queues/"+queue, nil)
	w.Must("attach a receiver", err)
	return messageExit{queue, func() string {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return err.Error()
		}
		return string(m.GetData())
	}}
}

// httpExit repeats a request until the response has a message.
func httpExit(n *Node, queue, method, verb string, body any) messageExit {
	return messageExit{queue, func() string {
		for end := time.Now().Add(Timeout); time.Now().Before(end); time.Sleep(pollInterval) {
			var response json.RawMessage
			err := n.world.Operator.Call(n, method, "/api/queues/%2F/"+queue+"/"+verb, body, &response)
			if _, payload, found := strings.Cut(string(response), `"payload":`); err == nil && found {
				return payload
			}
		}
		return "no message"
	}}
}

func replyExit(c scriptedClient) messageExit {
	const replyTo = "amq.rabbitmq.reply-to"
	c.declare("classic", "requests")
	exit := consumerExit(c, replyTo, true)
	c.world.Must("send a request", c.Publish("", "requests", false, false, amqp.Publishing{ReplyTo: replyTo}))
	exit.routingKey = nextFrom(c.world, "the request", c.subscribe("requests", true)).ReplyTo
	return exit
}

// shovelExit shovels into the vhost "plain", which does not wait for the standby.
func shovelExit(n *Node) messageExit {
	n.mustSubmit(http.MethodPut, "/api/parameters/shovel/%2F/out",
		`{"value":{"src-uri":"amqp://","src-queue":"shovelled","dest-uri":"amqp:///plain","dest-queue":"shovelled"}}`)
	n.awaitText("/api/shovels", `"state":"running"`)
	return consumerExit(n.openClient("plain"), "shovelled", false)
}

func everyExit(n *Node) map[string]messageExit {
	c := n.openClient("")
	c.declare("quorum", "acked", "got", "http", "peeked", "amqp10")
	c.declare("classic", "unacked")
	c.declare("stream", "stream", "stream10", "peeked-stream")
	get := json.RawMessage(`{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`)
	return map[string]messageExit{
		"consumer":               consumerExit(n.openClient(""), "acked", false),
		"no-ack consumer":        consumerExit(n.openClient(""), "unacked", true),
		"stream reader":          consumerExit(n.openClient(""), "stream", false),
		"AMQP 1.0 receiver":      receiverExit(n, "amqp10"),
		"AMQP 1.0 stream reader": receiverExit(n, "stream10"),
		"HTTP get":               httpExit(n, "http", http.MethodPost, "get", get),
		"HTTP peek":              httpExit(n, "peeked", http.MethodGet, "messages", nil),
		"HTTP peek at a stream":  httpExit(n, "peeked-stream", http.MethodGet, "messages", nil),
		"direct reply-to":        replyExit(n.openClient("")),
		"shovel":                 shovelExit(n),
		"basic.get": {"got", func() string {
			d, _, err := c.Get("got", false)
			return fmt.Sprint(string(d.Body), err)
		}},
	}
}

func TestWithSyncNoMessageLeavesTheBrokerBeforeTheStandbyHasIt(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).start()
		p.primary.createVhost("plain", "")
		n := p.primary.contact()
		exits := everyExit(n)
		publisher := n.openClient("")
		plain := n.openClient("plain")
		plain.declare("stream", "other")
		free := plain.subscribe("other", false)
		p.requireSync("block")

		heal := p.cutLink()
		arrived := make(chan string, len(exits))
		for name, exit := range exits {
			publisher.send(exit.routingKey, "for "+name)
			w.running.Go(func() {
				time.Sleep(replyTime)
				if got := exit.receive(); !strings.Contains(got, "for "+name) {
					w.Errorf("the %s gets %q", name, got)
				}
				arrived <- name
			})
		}
		plain.store("other", "free")
		if d := nextFrom(w, "a message of the vhost without sync", free); string(d.Body) != "free" {
			w.Errorf("the vhost without sync delivers %q", d.Body)
		}
		time.Sleep(3 * time.Second)
		if len(arrived) > 0 {
			w.Must("hold every message", fmt.Errorf("the %s has one while the standby is cut off", <-arrived))
		}
		heal()
		for range exits {
			nextFrom(w, "a message that the standby has", arrived)
		}
	})
}

// A client that gives up waiting and connects again must not use up the delivery limit of a message
// that it never saw.
func TestWithSyncADeliveryThatWasNeverSentCountsTowardNoLimit(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).start()
		n := p.primary.contact()
		c := n.openClient("")
		_, err := c.QueueDeclare("q", true, false, false, false, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": int32(1)})
		w.Must("declare the queue", err)
		impatient := []scriptedClient{n.openClient(""), n.openClient(""), n.openClient("")}
		p.requireSync("block")
		heal := p.cutLink()
		c.send("q", "precious")
		for _, consumer := range impatient {
			_, err := consumer.Consume("q", "c", false, false, false, true, nil)
			w.Must("consume without waiting", err)
			n.awaitText("/api/queues/%2F/q", `"messages_unacknowledged":1`)
			_ = consumer.conn.CloseDeadline(time.Now()) // without a handshake
			n.awaitText("/api/queues/%2F/q", `"messages_unacknowledged":0`)
		}
		heal()
		if d, _, err := c.Get("q", true); string(d.Body) != "precious" {
			w.Errorf("the queue has %q (error: %v)", d.Body, err)
		}
	})
}
