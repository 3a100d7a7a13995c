package node

import (
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestAFullQueueTakesAMessageFromOthersOnlyIfItsMQTTPublisherIsTold(t *testing.T) {
	for _, c := range []struct {
		version, qos  byte
		answer, other string
	}{
		{4, 0, "nothing", "t q0 x"},
		{3, 1, "nothing", "t q0 x"},
		{4, 1, "nothing", "t q0 x"},
		{4, 2, "closed", "nothing"},
		{5, 0, "nothing", "t q0 x"},
		{5, 1, "PUBACK #1 97", "nothing"},
		{5, 2, "PUBREC #1 97", "nothing"},
	} {
		for _, retain := range []bool{false, true} {
			withMQTT(t, nil, func(t *testing.T, n *Node) {
				nodetest.Call(t, n, "PUT", "/api/queues/%2F/full", `{"arguments":{"x-max-length":0,"x-overflow":"reject-publish"}}`, 201)
				nodetest.Call(t, n, "POST", "/api/bindings/%2F/e/amq.topic/q/full", `{"routing_key":"t"}`, 201)
				other := openMQTT(t, n, mqtttest.Options{}).Subscribe("t", 0).Want("SUBACK 00")
				pub := openMQTT(t, n, mqtttest.Options{Version: c.version})
				pub.Publish(mqtttest.Message{Topic: "t", Payload: "x", QoS: c.qos, Retain: retain}).Want(c.answer)
				other.Want(c.other)
				if c.answer != "closed" {
					pub.Publish(mqtttest.Message{Topic: "elsewhere", QoS: 1, ID: 2}).Want("PUBACK #2")
				}
			})
		}
	}
}

func TestAWildcardGetsAKeyButNoTopicThatBeginsWithADollar(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		sub := openMQTT(t, n, mqtttest.Options{}).Subscribe("#", 0).Want("SUBACK 00")
		publishAll(t, n, mqtttest.Message{Topic: "$price/usd", Payload: "mqtt"})
		ch, err := nodetest.Dial(t, n).Channel()
		succeed(t, err)
		succeed(t, ch.Publish("amq.topic", "$price.usd", false, false, amqp091.Publishing{Body: []byte("amqp")}))
		sub.Want("$price/usd q0 amqp", "nothing")
	})
}

func TestASharedMessageWaitsForAMemberThatCanTakeIt(t *testing.T) {
	large := mqtttest.Message{Topic: "t", Payload: strings.Repeat("x", 1000), QoS: 1}
	small := mqtttest.Message{Topic: "t", Payload: "small", QoS: 1}
	for _, persistent := range []bool{false, true} {
		withMQTT(t, nil, func(t *testing.T, n *Node) {
			limited := openMQTT(t, n, mqtttest.Options{Properties: mqtttest.Number(maximumPacketSize, 500)})
			limited.Subscribe("$share/g/t", 1).Want("SUBACK 01")
			able := openMQTT(t, n, mqtttest.Options{ID: "able", Persistent: persistent}).Subscribe("$share/g/t", 1).Want("SUBACK 01")
			const count = 300 // more than its prefetch
			for range count {
				publishAll(t, n, large)
			}
			for id := 1; id <= count; id++ {
				if got := able.Next(); !strings.HasPrefix(got, "t q1") {
					t.Fatalf("message %d is %q", id, got)
				}
				able.Ack(mqtttest.Puback, id)
			}

			// Once no member can take them, they are discarded as the standard demands, and delay no others.
			for range count {
				publishAll(t, n, large)
			}
			publishAll(t, n, small)
			limited.Want("nothing")
			succeed(t, able.Conn.Close())
			if got := limited.Next(); !strings.HasSuffix(got, "small") {
				t.Errorf("the remaining member got %q", got)
			}
		})
	}
}
