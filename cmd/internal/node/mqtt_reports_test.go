package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestTheHistoryShowsWillsRetainedMessagesAndQoS2Duplicates(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		wantSuccess(t, openMQTT(t, n, mqtttest.Options{
			ID:   "device",
			Will: &mqtttest.Message{Topic: "state", Payload: "gone", Retain: true},
		}).Close())
		time.Sleep(time.Second)
		c := openMQTT(t, n, mqtttest.Options{}).Subscribe("state", 0).Want("SUBACK 00",
			"state q0 retained gone").Unsubscribe("state").Want("UNSUBACK 00")
		m := mqtttest.Message{Topic: "state", Payload: "back", QoS: 2, Retain: true}
		c.Publish(m).Publish(m).Want("PUBREC #1", "PUBREC #1")
		_, history := nodetest.Ask(t, n, "/api/message-history/%2F?routing_key=state")
		for _, want := range []string{"as the will", "device", "delivered", "no longer retained", "retained for new", "as a duplicate"} {
			if !strings.Contains(history, want) {
				t.Errorf("the history lacks %q: %s", want, history)
			}
		}
	})
}

func TestMQTTMessagesAndWillsAreTraced(t *testing.T) {
	x := startTraced(t, func(c *config.Config) { c.MQTT = "127.0.0.1:0" })
	sub := openMQTT(t, x.n, mqtttest.Options{ID: "s"}).Subscribe("t", 1).Want("SUBACK 01")
	m := mqtttest.Message{Topic: "t", QoS: 1, Properties: mqtttest.User("traceparent", publishersParent)}
	wantSuccess(t, openMQTT(t, x.n, mqtttest.Options{Will: &m}).Publish(m).Want("PUBACK #1").Close())
	sub.Want("t q1 #1", "t q1 #2").Ack(mqtttest.Puback, 1).Ack(mqtttest.Puback, 2)
	names := []string{"publish amq.topic", "deliver mqtt-subscription-sqos1", "ack mqtt-subscription-sqos1"}
	for _, span := range x.await(slices.Repeat(names, 2)...) {
		if span.Trace != publishersTrace {
			t.Errorf("the span %s is in the trace %s", span.Name, span.Trace)
		}
	}
}

func TestAProxyServesMQTT(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		c := settings(t, 2)
		c.MQTT = "127.0.0.1:0"
		proxy := joinWithSettings(t, n, c)
		o := mqtttest.Options{ID: "c", Persistent: true}
		openMQTT(t, n, mqtttest.Options{}).Publish(mqtttest.Message{Topic: "t", Payload: "kept", QoS: 2, Retain: true}).Want("PUBREC #1")
		openMQTT(t, n, o).Subscribe("t", 2).Want("SUBACK 02", "t q2 #1 retained kept")
		mqtttest.Dial(t, proxy, o).Want("CONNACK present 00", "t q2 #1 dup retained kept").Ack(mqtttest.Pubrec, 1).Want("PUBREL #1")
	})
}
