package amqp_test

import (
	"errors"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

func TestAJMSTopicExchangeSelectsByHeadersAndIgnoresKeys(t *testing.T) {
	_, _, address := serve(t, nil)
	ch := channel(t, dial(t, address))
	declare(t, ch, "q")
	err := errors.Join(
		ch.ExchangeDeclare("x", "x-jms-topic", false, false, false, false, nil),
		ch.QueueBind("q", "key", "x", false, amqp091.Table{"rjms_erlang_selector": `{'=',{'ident',<<"JMSType">>},<<"car">>}.`}),
		ch.Publish("x", "key", false, false, amqp091.Publishing{Type: "car", Body: []byte("property")}),
		ch.Publish("x", "other", false, false, amqp091.Publishing{Headers: amqp091.Table{"JMSType": "car"}, Body: []byte("header")}))
	if err != nil {
		t.Fatal(err)
	}
	if d, _, err := ch.Get("q", true); err != nil || string(d.Body) != "header" {
		t.Errorf("the first message is %q: %v", d.Body, err)
	}
	if ch.QueueBind("q", "key", "x", false, nil) == nil {
		t.Error("a binding without a selector is accepted")
	}
}
