//go:build interop

package fidelity

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// This file has the experiments of the claims. A confirmed publish serves as a barrier: the queue has then
// processed the channel's earlier commands.

// put sends a message for each character to the queue q. A digit is also the message's priority.
func (c channel) put(bodies string) {
	for _, b := range []byte(bodies) {
		m := amqp.Publishing{Body: []byte{b}}
		if b <= '9' {
			m.Priority = b - '0'
		}
		c.send("", "q", m)
	}
}

// bodies takes the next n messages of the queue q.
func (c channel) bodies(n int) (text string) {
	for range n {
		text += string(c.get("q").Body)
	}
	return text
}

// deliveries returns how often a message is delivered that is always returned, up to 30.
func deliveries(c channel, s site, giveBack func(amqp.Delivery) error) int {
	s.call(c.t, "PUT", "policies/VHOST/p", `{"pattern":"^q$","definition":{"dead-letter-exchange":"amq.fanout"}}`)
	c.declare("dead", nil, "amq.fanout", "")
	c.put("a")
	in, err := c.Consume("q", "", false, false, false, false, nil)
	must(c.t, err)
	dead, err := c.Consume("dead", "", false, false, false, false, nil)
	must(c.t, err)
	for n := range 30 {
		select {
		case d := <-in:
			must(c.t, giveBack(d))
		case <-dead:
			return n
		case <-time.After(harness.Timeout):
			c.t.Fatal("the message has vanished")
		}
	}
	return 30
}

func deliveriesDespiteNacks(c channel, s site) any {
	return deliveries(c, s, func(d amqp.Delivery) error { return d.Nack(false, true) })
}

func deliveriesDespiteRejects(c channel, s site) any {
	return deliveries(c, s, func(d amqp.Delivery) error { return d.Reject(true) })
}

func orderAfterRequeue(c channel, _ site) any {
	c.put("ab")
	must(c.t, c.get("q").Reject(true))
	c.awaitLength("q", 2)
	return c.bodies(2)
}

func acceptsLargeMessage(c channel, _ site) any {
	return c.send("", "q", amqp.Publishing{Body: make([]byte, 17<<20)})
}

func acceptsLargePacket(c channel, s site) any {
	conn, err := net.Dial("tcp", s.node.MQTT)
	must(c.t, err)
	defer conn.Close()
	must(c.t, conn.SetDeadline(time.Now().Add(4*harness.Timeout)))
	answered := func(kind byte, body []byte) bool {
		_, _ = conn.Write(append(binary.AppendUvarint([]byte{kind}, uint64(len(body))), body...)) // if this fails, so does the read
		_, err := io.ReadFull(conn, make([]byte, 4))
		return err == nil
	}
	const connect, publish = 0x10, 0x32
	if !answered(connect, []byte("\x00\x04MQTT\x04\xc2\x00\x00\x00\x01c\x00\x05guest\x00\x05guest")) {
		c.t.Fatal("no CONNACK")
	}
	return answered(publish, append([]byte("\x00\x01t\x00\x01"), make([]byte, 17<<20)...))
}

// ranksDeclaredPriorities reports whether a quorum queue treats those above its x-max-priority alike.
func ranksDeclaredPriorities(c channel, _ site) any {
	_, err := c.QueueDelete("q", false, false, false)
	must(c.t, err)
	if _, err := c.QueueDeclare("q", true, false, false, false, quorum("x-max-priority", 2)); err != nil {
		return true // no queue can differ
	}
	c.put("129")
	return c.bodies(3) == "291"
}

func firstAfterExpiry(c channel, _ site) any {
	c.send("", "q", amqp.Publishing{Body: []byte("a"), Expiration: "1"})
	time.Sleep(100 * time.Millisecond)
	c.put("b")
	return c.bodies(1)
}

func firstAfterScheduling(c channel, _ site) any {
	c.send("", "q", amqp.Publishing{Body: []byte("a"), Headers: amqp.Table{"x-opt-delivery-time": time.Now().Add(time.Hour).UnixMilli()}})
	c.put("b")
	return c.bodies(1)
}

func firstUnderLookaround(c channel, s site) any {
	s.call(c.t, "PUT", "policies/VHOST/p", `{"pattern":"^(?!amq)","definition":{"max-length":1}}`)
	c.put("ab")
	c.awaitLength("q", 1)
	return c.bodies(1)
}

func orderOfPriorities(c channel, _ site) any {
	c.put("126789")
	return c.bodies(6)
}

func survivingPriority(c channel, _ site) any {
	c.put("19")
	return c.bodies(1)
}

func countOfRepublishedDeaths(c channel, _ site) any {
	c.declare("dead", nil, "amq.fanout", "")
	var headers amqp.Table
	for range 3 {
		c.send("", "q", amqp.Publishing{Headers: headers})
		must(c.t, c.get("q").Reject(false))
		headers = c.get("dead").Headers
	}
	return headers["x-death"].([]any)[0].(amqp.Table)["count"]
}

func declaresWithoutPermission(c channel, s site) any {
	s.call(c.t, "PUT", "permissions/VHOST/app", `{"configure":"^$","write":"^other","read":""}`)
	_, err := s.open(c.t, "app").QueueDeclarePassive("q", true, false, false, false, nil)
	return err == nil
}

// queuesByHeader returns, for each of 16 values of a header, whether it reaches the queue q.
func queuesByHeader(c channel, _ site) any {
	must(c.t, c.ExchangeDeclare("header", "x-consistent-hash", true, false, false, false, amqp.Table{"hash-header": "h"}))
	c.declare("q", nil, "header", "1")
	c.declare("other", nil, "header", "1")
	var reached string
	for i := range 16 {
		before := c.length("q")
		c.send("header", "", amqp.Publishing{Headers: amqp.Table{"h": fmt.Sprint(i)}})
		reached += fmt.Sprint(c.length("q") - before)
	}
	return reached
}

func copiesOfRejected(c channel, _ site) any {
	must(c.t, c.QueueBind("q", "", "amq.fanout", false, nil))
	c.declare("other", nil, "amq.fanout", "")
	c.send("amq.fanout", "", amqp.Publishing{})
	c.send("", "other", amqp.Publishing{})
	return c.length("other") - 1
}
