//go:build interop

package fidelity

import (
	"bytes"
	"flag"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// This file fills the queue "orders" with messages of every kind, and records all that its consumer can see.

var orders = flag.Int("messages", 10_200, "messages for each way of moving; the default exceeds every batch, page and prefetch")

const (
	ttl     = time.Hour
	aged    = 2 * time.Second // how long the messages wait before they move
	letters = 20              // the last messages are dead letters
)

// allowances are the differences that docs/moved-messages.md states for a way of moving.
type allowances struct {
	newLifetime bool
	noBCC       bool // RabbitMQ has held the messages, and does not reveal BCC
	noLetters   bool // only publishes are recovered
	expiration  bool // the property expiration has become the remaining lifetime
	atRabbitMQ  bool // the exchange has a prefix
}

var deadKeys = []string{"orders", "paid", "copy", "hidden"}

func (s site) declareOrders(t *testing.T) site {
	c := s.open(t, "guest")
	arguments := amqp.Table{"x-dead-letter-exchange": "amq.direct", "x-max-priority": 3}
	c.declare("orders", arguments, "amq.topic", "paid")
	c.declare("parked", nil)
	c.declare("copy", nil, "amq.topic", "copy")
	for _, limit := range []string{"x-message-ttl", "x-max-length"} {
		c.declare(limit, amqp.Table{limit: 0, "x-dead-letter-exchange": "amq.topic", "x-dead-letter-routing-key": "paid"})
	}
	for _, key := range deadKeys {
		c.declare("dead."+key, nil, "amq.direct", key)
	}
	return s
}

// order returns a message, and the keys with which it will be dead-lettered.
func order(i int, allowed allowances) (exchange, key string, m amqp.Publishing, dead []string) {
	m = amqp.Publishing{MessageId: fmt.Sprint(i), CorrelationId: "all", Body: fmt.Append(nil, i), DeliveryMode: 2}
	switch {
	case i >= *orders-letters && !allowed.noLetters:
		return "", []string{"x-message-ttl", "x-max-length"}[i%2], m, []string{"paid"}
	case i == 7:
		m.Body = bytes.Repeat([]byte("large"), 300_000)
	case i%5 == 1:
		m.Headers = amqp.Table{"CC": []any{"copy"}, "small": int16(3), "nested": amqp.Table{"bytes": []byte{0xff}}}
		m.ContentType = "text/plain"
		m.Timestamp = time.Unix(1000, 0)
		m.UserId = "app"
		m.Expiration = fmt.Sprint(ttl.Milliseconds())
		return "amq.topic", "paid", m, []string{"paid", "copy"}
	case i%5 == 2:
		m.Headers = amqp.Table{"CC": []any{"orders"}}
		return "", "copy", m, []string{"copy", "orders"}
	case i%5 == 3 && !allowed.noBCC:
		m.Headers = amqp.Table{"BCC": []any{"orders", "hidden"}}
		return "", "copy", m, []string{"copy", "orders", "hidden"}
	case i%5 == 4:
		m.Priority = uint8(i % 3)
		m.DeliveryMode = 1
		return "amq.topic", "paid", m, []string{"paid"}
	}
	return "", "orders", m, []string{"orders"}
}

// fill publishes the messages, and empties the other queue that they reach.
func (s site) fill(t *testing.T, allowed allowances) {
	c := s.open(t, "app")
	for i := range *orders {
		exchange, key, m, _ := order(i, allowed)
		if i < *orders-letters {
			must(t, c.Publish(exchange, key, false, false, m))
			continue
		}
		c.awaitLength("orders", i)
		c.send(exchange, key, m)
	}
	c.awaitLength("orders", *orders)
	_, err := c.QueuePurge("copy", false)
	must(t, err)
}

var movedPrefix = regexp.MustCompile(`^understudy\.moved\.\w+\.`)

// shown returns a delivery as text, without the allowed differences.
func shown(d amqp.Delivery, allowed allowances) string {
	delete(d.Headers, "x-bridge-lifetime")
	delete(d.Headers, "BCC")
	if deaths, ok := d.Headers["x-death"].([]any); ok {
		delete(deaths[0].(amqp.Table), "time")
	}
	if allowed.atRabbitMQ {
		d.Exchange = movedPrefix.ReplaceAllString(d.Exchange, "")
	}
	if allowed.expiration && d.Expiration != "" {
		d.Expiration = "some"
	}
	if len(d.Headers) == 0 {
		d.Headers = nil
	}
	d.Acknowledger = nil
	d.Redelivered = false // a restore cannot know that a message was not delivered
	d.Body = fmt.Append(nil, crc32.ChecksumIEEE(d.Body))
	return fmt.Sprintf("%#v", d)
}

func checkLifetime(t *testing.T, d amqp.Delivery, allowed allowances) {
	left, _ := d.Headers["x-bridge-lifetime"].(int64)
	if allowed.atRabbitMQ {
		left, _ = strconv.ParseInt(d.Expiration, 10, 64)
	}
	limit := ttl - aged*9/10
	if allowed.newLifetime {
		limit = ttl
	}
	if (left > 0) != (d.Expiration != "") || left > limit.Milliseconds() {
		t.Fatalf("message %s with the expiration %q has %d ms left, want at most %v", d.MessageId, d.Expiration, left, limit)
	}
}

// compare fails unless the site's orders equal those of control, which have never moved.
func (s site) compare(t *testing.T, control site, allowed allowances) {
	c := s.open(t, "guest")
	got := c.take("orders", *orders)
	dead := map[string][]string{}
	for i, want := range control.open(t, "guest").take("orders", *orders) {
		checkLifetime(t, got[i], allowed)
		if a, b := shown(got[i], allowed), shown(want, allowed); a != b {
			t.Fatalf("delivery %d is\n%s\nwant\n%s", i, a, b)
		}
		number, _ := strconv.Atoi(want.MessageId)
		_, _, _, keys := order(number, allowed)
		for _, key := range keys {
			dead[key] = append(dead[key], want.MessageId)
		}
	}
	must(t, got[len(got)-1].Nack(true, false))
	for _, key := range deadKeys {
		var ids []string
		for _, d := range c.take("dead."+key, len(dead[key])) {
			ids = append(ids, d.MessageId)
		}
		slices.Sort(ids)
		if !slices.Equal(ids, slices.Sorted(slices.Values(dead[key]))) {
			t.Errorf("other messages were dead-lettered with the key %s", key)
		}
	}
	c.awaitLength("copy", 0)
}
