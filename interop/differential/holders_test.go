package differential

import (
	"errors"
	"fmt"
	"net"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/stomptest"
)

// A holder is a consumer with a connection of its own, and with deliveries that it has not settled.
type (
	holder091 struct {
		socket net.Conn
		conn   *amqp.Connection
		ch     *amqp.Channel
		held   []amqp.Delivery
	}
	holder10 struct {
		socket  net.Conn
		conn    *amqp10.Conn
		session *amqp10.Session
		link    *amqp10.Receiver
		held    []*amqp10.Message
	}
	holderSTOMP struct {
		*stompClient
		held []stomptest.Frame
	}
)

func (d *dialogue) open091() (h holder091) {
	var err error
	h.socket = d.connectTo(d.address)
	h.conn, err = amqp.DialConfig(d.url("guest"), amqp.Config{
		Heartbeat: dialogueLimit,
		Dial:      func(string, string) (net.Conn, error) { return h.socket, nil },
	})
	d.must(err)
	h.ch, err = h.conn.Channel()
	d.must(err)
	return h
}

func (d *dialogue) hold091(queue string, count int) holder091 {
	h := d.open091()
	d.must(h.ch.Qos(count, 0, false))
	deliveries, err := h.ch.Consume(queue, "c", false, false, false, false, nil)
	d.must(err)
	for range count {
		h.held = append(h.held, within(d, deliveries))
	}
	return h
}

func (d *dialogue) hold10(queue string, count int) holder10 { return d.receive10(queue, count, nil) }

// receive10 receives a number of deliveries in a settlement mode, or in the broker's own if that is nil.
func (d *dialogue) receive10(queue string, count int, mode *amqp10.SenderSettleMode) (h holder10) {
	var err error
	h.socket = d.connectTo(d.address)
	h.conn, err = amqp10.NewConn(d.ctx, h.socket, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
	d.must(err)
	h.session, err = h.conn.NewSession(d.ctx, nil)
	d.must(err)
	h.link, err = h.session.NewReceiver(d.ctx, queueAddress(queue), &amqp10.ReceiverOptions{Credit: -1, RequestedSenderSettleMode: mode})
	d.must(err)
	d.must(h.link.IssueCredit(uint32(count)))
	for range count {
		m, err := h.link.Receive(d.ctx, nil)
		d.must(err)
		h.held = append(h.held, m)
	}
	return h
}

func (d *dialogue) holdSTOMP(queue string, count int) holderSTOMP {
	h := holderSTOMP{stompClient: d.stomp("guest")}
	prefetch := fmt.Sprint("prefetch-count:", count)
	d.must(h.Do(stomptest.New("SUBSCRIBE", "id:c", "destination:/amq/queue/"+queue, "ack:client-individual", prefetch)))
	for range count {
		h.held = append(h.held, h.message())
	}
	return h
}

// within returns a channel's next value, unless the dialogue's time ends first.
func within[T any](d *dialogue, from <-chan T) (value T) {
	select {
	case value = <-from:
	case <-d.ctx.Done():
		d.must(d.ctx.Err())
	}
	return value
}

// resetSocket ends a connection with a TCP reset, as a crashed process with unread input does.
func resetSocket(socket net.Conn) error {
	return errors.Join(socket.(*net.TCPConn).SetLinger(0), socket.Close())
}

// filledQueue declares a queue with the messages m0, m1 and so on.
func (c *client) filledQueue(name string, arguments amqp.Table, count int) string {
	queue := c.queue(name, arguments)
	for i := range count {
		_, err := c.publish("", queue, amqp.Publishing{Body: fmt.Append(nil, "m", i), DeliveryMode: amqp.Persistent})
		c.d.must(err)
	}
	return queue
}

// awaitReady waits until the queues together have count ready messages.
func (c *client) awaitReady(count int, queues ...string) {
	for ; ; time.Sleep(10 * time.Millisecond) {
		ready := 0
		for _, queue := range queues {
			q, err := c.ch.QueueDeclarePassive(queue, true, false, false, false, nil)
			c.d.must(errors.Join(err, c.d.ctx.Err()))
			ready += q.Messages
		}
		if ready == count {
			return
		}
	}
}

// takeAll removes and returns a queue's ready messages.
func (c *client) takeAll(queue string) (all []amqp.Delivery) {
	for {
		m, ok, err := c.ch.Get(queue, true)
		c.d.must(err)
		if !ok {
			return all
		}
		all = append(all, m)
	}
}
