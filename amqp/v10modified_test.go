package amqp_test

import (
	"bytes"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// modifies settles a delivery as modified, with annotations.
func (c *raw10) modifies(id uint32, x wire.Modified, annotations amqp10.Map) {
	x.MessageAnnotations = amqp10.Append(nil, annotations)
	c.send(0, &wire.Disposition{Receiver: true, First: id, Settled: true, State: terminus(&x)})
}

// annotated reads a delivery, and returns its message-annotations.
func (c *raw10) annotated() (*wire.Transfer, amqp10.Map) {
	c.t.Helper()
	x, h, _ := c.received()
	value, err := amqp10.Parse(h.MessageAnnotations)
	if err != nil {
		c.t.Fatal(err)
	}
	return x, value.(amqp10.Map)
}

func TestAConsumersAnnotationsStayWithTheMessage(t *testing.T) {
	_, _, address := serve(t, nil)
	ch := channel(t, dial(t, address))
	declare(t, ch, "dead")
	if _, err := ch.QueueDeclare("q", true, false, false, false, amqp091.Table{
		"x-dead-letter-exchange":    "",
		"x-dead-letter-routing-key": "dead",
	}); err != nil {
		t.Fatal(err)
	}
	own := sections10(amqp10.SectionMessageAnnotations,
		pairs10(amqp10.Symbol("x-own"), "its sender's", amqp10.Symbol("x-seen"), "by nobody"))
	for name, publish := range map[string]func(*raw10){
		"1.0": func(c *raw10) {
			c.publishes(0, "q", 0)
			c.transfer(&wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: []byte{1}}, append(own, data10("x")...))
			c.accepted(0, 0)
		},
		"0-9-1": func(*raw10) {
			if err := ch.Publish("", "q", false, false, amqp091.Publishing{
				Headers: amqp091.Table{"x-own": "its sender's", "x-seen": "by nobody"},
				Body:    []byte("x"),
			}); err != nil {
				t.Fatal(err)
			}
		},
	} {
		c := connectRaw10(t, address, opened()).begin()
		publish(c)
		c.consumes(1, "q")
		c.credit(1, 0, 3, nil)
		c.annotated()
		c.modifies(0, wire.Modified{}, pairs10(amqp10.Symbol("x-seen"), "by one", amqp10.Symbol("x-n"), uint64(1)))
		c.annotated()
		c.modifies(1, wire.Modified{DeliveryFailed: true}, pairs10(amqp10.Symbol("x-n"), int32(2)))
		if _, got := c.annotated(); !equalPairs(got,
			pairs10("x-own", "its sender's", "x-seen", "by one", "x-n", int32(2), "x-routing-key", "q")) {
			t.Errorf("a message of %s comes back with %v", name, got)
		}
		c.modifies(2, wire.Modified{UndeliverableHere: true}, pairs10(amqp10.Symbol("x-why"), "no use"))
		c.consumes(2, "dead")
		c.credit(2, 0, 1, nil)
		x, got := c.annotated()
		if deaths, _ := got.Get("x-opt-deaths"); deaths == nil ||
			!equalPairs(got, pairs10("x-own", "its sender's", "x-seen", "by one", "x-why", "no use")) {
			t.Errorf("a dead letter of %s has %v", name, got)
		}
		c.send(0, &wire.Disposition{Receiver: true, First: x.DeliveryID.Value, Settled: true, State: terminus(&wire.Released{})})
		c.send(0, &wire.Close{})
		expect[wire.Close](c)
		d, ok, err := ch.Get("dead", true)
		if err != nil || !ok || d.Headers["x-why"] != "no use" || d.Headers["x-own"] != "its sender's" || d.Headers["x-seen"] != "by one" {
			t.Errorf("over 0-9-1 a dead letter of %s has %v, %v, %v", name, d.Headers, ok, err)
		}
	}
}

// A modified outcome can set the time of redelivery, as in RabbitMQ 4.3.
func TestAModifiedMessageComesAgainWhenItsConsumerSays(t *testing.T) {
	_, m, address := serve(t, nil)
	c := connectRaw10(t, address, opened()).begin()
	c.publishes(0, "q", 0)
	c.message(0, 0, "x")
	c.accepted(0, 0)
	c.consumes(1, "q")
	c.credit(1, 0, 10, nil)
	for id, later := range []time.Duration{-time.Hour, 300 * time.Millisecond, 300 * time.Millisecond, 0} {
		c.delivery()
		at := time.Now().Add(later)
		value := any(amqp10.Timestamp(at.UnixMilli()))
		if id == 2 {
			value = uint64(at.UnixMilli())
		}
		c.modifies(uint32(id), wire.Modified{}, pairs10(amqp10.Symbol("x-opt-delivery-time"), value))
		if later <= 0 {
			continue
		}
		c.credit(1, uint32(id)+1, 10, func(f *wire.Flow) { f.Echo = true })
		if f := expect[wire.Flow](c); f.Available.Or(9) != 0 {
			t.Errorf("the message is there at once: %+v", f)
		}
		waitFor(t, func() bool {
			m.control(t, &entry.Tick{})
			q, _ := m.look().Queue("/", "q")
			return q.Unacknowledged == 1
		})
		if time.Now().Before(at.Truncate(time.Millisecond)) {
			t.Error("the message is there before its time")
		}
	}
}

func TestAnnotationsOfOthersAreNotAConsumers(t *testing.T) {
	c := dialRaw10(t, opened())
	c.publishes(0, "q", 0)
	c.message(0, 0, "x")
	c.accepted(0, 0)
	c.consumes(1, "q")
	c.credit(1, 0, 1, nil)
	c.delivery()
	c.modifies(0, wire.Modified{}, pairs10(amqp10.Symbol("mine"), "x"))
	if e := errorIn(t, expect[wire.End](c).Error); e.Condition != "amqp:invalid-field" {
		t.Errorf("the session ends with %+v", e)
	}
}

func TestADeliveryTimeKeepsItsMilliseconds(t *testing.T) {
	_, m, address := serve(t, nil)
	ch := channel(t, dial(t, address))
	if _, err := ch.QueueDeclare("q", true, false, false, false, amqp091.Table{"x-queue-type": "quorum"}); err != nil {
		t.Fatal(err)
	}
	at := time.Now().Add(time.Hour).Unix()*1000 + 999
	c := connectRaw10(t, address, opened()).begin()
	c.publishes(0, "q", 0)
	head := sections10(amqp10.SectionMessageAnnotations, pairs10(amqp10.Symbol("x-opt-delivery-time"), amqp10.Timestamp(at)))
	c.transfer(&wire.Transfer{DeliveryID: wire.Some(0), DeliveryTag: []byte{1}}, append(head, data10("x")...))
	c.accepted(0, 0)
	m.mu.Lock()
	defer m.mu.Unlock()
	if due := m.machine.NextDeadline(); due != at {
		t.Errorf("the message is due at %d, want %d", due, at)
	}
}

func TestAClaimOfDeferralTokensIsRefused(t *testing.T) {
	c := dialRaw10(t, opened())
	c.consumes(1, "q")
	c.credit(1, 0, 1, func(f *wire.Flow) {
		f.Properties = amqp10.Append(nil, pairs10(amqp10.Symbol("rabbitmq:deferral-tokens"), amqp10.List{"token"}))
	})
	if end := expect[wire.End](c); !bytes.Contains(end.Error, []byte("amqp:not-implemented")) {
		t.Errorf("the session has ended with %q", end.Error)
	}
}
