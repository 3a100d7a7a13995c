package node

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/topic"
)

// retainTopics publishes a retained message "x" to each topic.
func retainTopics(t *testing.T, n *Node, topics ...string) {
	t.Helper()
	c := openMQTT(t, n, mqtttest.Options{})
	for _, name := range topics {
		c.Publish(mqtttest.Message{Topic: name, Payload: "x", QoS: 1, Retain: true}).Want("PUBACK #1")
	}
}

func TestMQTTMatchesTheRealTopicOfMessagesAndWills(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		long := "long/" + strings.Repeat("é", 30_000)
		c := openMQTT(t, n, mqtttest.Options{})
		for _, filter := range []string{"meter/+/power", "door/+/open", "lamp/*", long + "/+", "$share/g/will/+"} {
			c.Subscribe(filter, 0).Want("SUBACK 00")
		}
		retainTopics(t, n, "door/7.open", "lamp/hall", "meter/10.0.0.7/power", "lamp/*", long+"/a.b", long+"x/a")
		c.Want("meter/10.0.0.7/power q0 x", "lamp/* q0 x", long+"/a.b q0 x")
		c.Subscribe(long+"/#", 0).Want("SUBACK 00", long+"/a.b q0 retained x")
		will := &mqtttest.Message{Topic: "will/" + strings.Repeat("w.", 200), Payload: "gone"}
		wantSuccess(t, openMQTT(t, n, mqtttest.Options{Will: will}).Close())
		c.Want(will.Topic+" q0 gone", "nothing")
	})
}

func TestAMQPClientsExchangeDottedAndLongTopicsByTheirKeys(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		ch, err := nodetest.Dial(t, n).Channel()
		wantSuccess(t, err)
		_, err = ch.QueueDeclare("q", true, false, false, false, nil)
		wantSuccess(t, err)
		wantSuccess(t, ch.QueueBind("q", "fw.*.*", "amq.topic", false, nil))
		long := "fw/" + strings.Repeat("x", 300) + "/end"
		retainTopics(t, n, "fw/1.2", long)
		for _, want := range []string{"fw.1.2", topic.RoutingKey(long)} {
			if got, _, err := ch.Get("q", true); got.RoutingKey != want {
				t.Errorf("the key is %q (%v), want %q", got.RoutingKey, err, want)
			}
		}
		c := openMQTT(t, n, mqtttest.Options{}).Subscribe("v1.0/+", 0).Want("SUBACK 00")
		wantSuccess(t, ch.Publish("amq.topic", "v1.0.a", false, false, amqp.Publishing{Body: []byte("x")}))
		c.Want("v1/0/a q0 x").Subscribe("$share/g/"+long, 0).Want("SUBACK 00")
		_, exported := nodetest.Ask(t, n, "/api/definitions")
		if !strings.Contains(exported, "fw.*.*") || strings.Contains(exported, topic.Key(long)) {
			t.Errorf("the definitions must have only the bindings that can be imported: %s", exported)
		}
	})
}

func TestRealTopicsWidenNoTopicPermission(t *testing.T) {
	withMQTT(t, func(c *config.Config) { c.MQTTKeepUnauthorized = true }, func(t *testing.T, n *Node) {
		nodetest.NewUser(t, n, "device", ".*", ".*", ".*")
		permitTopics(t, n, `^d\.`)
		device := mqtttest.Options{ID: "c", User: "device", Persistent: true}
		c := openMQTT(t, n, device).Subscribe("d/+", 0).Want("SUBACK 00")
		retainTopics(t, n, "d/a.secret")
		c.Want("d/a.secret q0 x").Send(mqtttest.Disconnect, "").Want("closed")

		nodetest.Call(t, n, "PUT", "/api/topic-permissions/%2F/device",
			`{"exchange":"amq.topic","write":"^d[.][^.#]*$","read":"^d[.][^.#]*$"}`, 204)
		retainTopics(t, n, "d/b.secret", "d/b")
		c = mqtttest.Dial(t, n, device).Want("CONNACK present 00", "d/b q0 x", "nothing")
		c.Subscribe("d/+", 0).Want("SUBACK 00", "d/b q0 retained x").Subscribe("$share/g/d/+", 0).Want("SUBACK 00")
		retainTopics(t, n, "d/c.secret")
		padding := strings.Repeat("x", 300)
		c.Want("nothing").Publish(mqtttest.Message{Topic: "d/" + padding + "/" + padding, QoS: 1}).Want("PUBACK #1 87")
	})
}
