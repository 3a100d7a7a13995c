package amqp_test

import (
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// As in RabbitMQ 4.3, the flow property rabbitmq:active tells a receiver whether it is the active
// consumer.
func TestReceiversAreNotifiedWhetherTheyAreActive(t *testing.T) {
	_, _, address := serve(t, nil)
	if _, err := channel(t, dial(t, address)).QueueDeclare("single", true, false, false, false, amqp091.Table{
		"x-queue-type":             "quorum",
		"x-single-active-consumer": true,
	}); err != nil {
		t.Fatal(err)
	}
	hears := func(c *raw10, who string, active bool) {
		t.Helper()
		value, err := amqp10.Parse(expect[wire.Flow](c).Properties)
		m, _ := value.(amqp10.Map)
		if got, _ := m.Get("rabbitmq:active"); err != nil || got != active {
			t.Errorf("%s hears %v (%v), want %v", who, value, err, active)
		}
	}
	first := connectRaw10(t, address, opened()).begin()
	second := connectRaw10(t, address, opened()).begin()
	first.consumes(0, "single")
	hears(first, "the first", true)
	second.consumes(0, "single")
	hears(second, "the second", false)
	first.send(0, &wire.Detach{Handle: 0, Closed: true})
	expect[wire.Detach](first)
	hears(second, "the one that is left", true)
}
