package node

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// withMQTT runs a test with one node in simulated time. change may be nil.
func withMQTT(t *testing.T, change func(*config.Config), test func(*testing.T, *Node)) {
	nodetest.Simulate(t, func(t *testing.T) {
		test(t, startChanged(t, func(c *config.Config) {
			if c.MQTT = "127.0.0.1:0"; change != nil {
				change(c)
			}
		}))
	})
}

// openMQTT connects a client that gets a new session.
func openMQTT(t *testing.T, n *Node, o mqtttest.Options) *mqtttest.Client {
	t.Helper()
	return mqtttest.Dial(t, n, o).Want("CONNACK 00")
}

func TestMQTTResumesEveryStageOfItsHandshakes(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		for _, version := range []byte{3, 4, 5} {
			resumed := map[bool]string{true: "CONNACK 00", false: "CONNACK present 00"}[version == 3]
			from := mqtttest.Options{Version: version, ID: fmt.Sprint("from", version), Persistent: true}
			to := mqtttest.Options{Version: version, ID: fmt.Sprint("to", version), Persistent: true}
			sub := openMQTT(t, n, to).Subscribe("t", 2).Want("SUBACK 02")
			first := mqtttest.Message{Topic: "t", Payload: "a", QoS: 2}
			openMQTT(t, n, from).Publish(first).Want("PUBREC #1")
			pub := mqtttest.Dial(t, n, from).Publish(first).Ack(mqtttest.Pubrel, 1).Want(resumed, "PUBREC #1", "PUBCOMP #1")
			pub.Publish(first).Publish(mqtttest.Message{Topic: "t", Payload: "b", QoS: 1, ID: 2}).Want("PUBREC #1", "PUBACK #2")
			sub.Want("t q2 #1 a", "t q2 #2 a", "t q1 #3 b").Ack(mqtttest.Pubrec, 1).Want("PUBREL #1")
			sub = mqtttest.Dial(t, n, to).Want(resumed, "PUBREL #1", "t q2 #2 dup a", "t q1 #3 dup b")
			sub.Ack(mqtttest.Pubcomp, 1).Ack(mqtttest.Puback, 3).Send(mqtttest.Disconnect, "").Want("closed")
			mqtttest.Dial(t, n, to).Want(resumed, "t q2 #2 dup a", "nothing")
			to.Persistent = false
			openMQTT(t, n, to).Publish(first).Want("PUBREC #1")
		}
	})
}

func TestMQTTKeepsItsPacketIdsAfterAnAcknowledgementTimeout(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		nodetest.Call(t, n, "PUT", "/api/policies/%2F/p", `{"pattern":"^mqtt-","definition":{"consumer-timeout":5000}}`, 201)
		o := mqtttest.Options{ID: "c", Persistent: true}
		sub := openMQTT(t, n, o).Subscribe("t", 2).Want("SUBACK 02")
		openMQTT(t, n, mqtttest.Options{}).Publish(mqtttest.Message{Topic: "t", QoS: 2})
		sub.Want("t q2 #1", "DISCONNECT 83")
		mqtttest.Dial(t, n, o).Want("CONNACK present 00", "t q2 #1 dup")
	})
}

func TestMQTTObeysTheLimitsOfItsClient(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		const receiveOne, oneAlias = "\x21\x00\x01", "\x22\x00\x01"
		sub := openMQTT(t, n, mqtttest.Options{Properties: receiveOne + oneAlias + mqtttest.Number(39, 64)}).Subscribe("#",
			2).Want("SUBACK 02")
		pub := openMQTT(t, n, mqtttest.Options{}).Publish(mqtttest.Message{
			Topic:      "t",
			Payload:    "first",
			QoS:        2,
			Properties: "\x23\x00\x07",
		})
		pub.Publish(mqtttest.Message{Topic: "t", Payload: strings.Repeat("large", 20), QoS: 1})
		pub.Publish(mqtttest.Message{Topic: "t", Payload: "expired", QoS: 1, Properties: mqtttest.Number(2, 5)})
		pub.Publish(mqtttest.Message{Payload: "last", QoS: 1, Properties: "\x23\x00\x07" + mqtttest.Number(2, 1000)})
		sub.Want("t q2 #1 first").Ack(mqtttest.Pubrec, 1).Want("PUBREL #1", "nothing").Ack(mqtttest.Pubcomp, 1).Want("q1 #4 last")
		if want := mqtttest.Number(2, 880) + "\x23\x00\x01"; sub.Properties != want {
			t.Errorf("the properties are %q, want %q", sub.Properties, want)
		}
	})
}

func TestMQTTRetainsTheLastMessageOfEachTopic(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		large := strings.Repeat("0123456789", 150_000)
		pub := openMQTT(t, n, mqtttest.Options{})
		for _, m := range []mqtttest.Message{
			{Topic: "a", Payload: "old"}, {Topic: "a", Payload: "new"}, {Topic: "a/v1.0", Payload: large}, {Topic: "ab", Payload: "other"},
			{Topic: "a/deleted", Payload: "x"}, {Topic: "a/deleted"}, {Topic: "a/expired", Payload: "x", Properties: mqtttest.Number(2, 1)},
			{Topic: "$a", Payload: "hidden"},
		} {
			m.Retain, m.QoS = true, 1
			pub.Publish(m).Want("PUBACK #1")
		}
		time.Sleep(2 * time.Second)
		const noLocal, asPublished, ifNew, never = 0x04, 0x08, 0x10, 0x20
		sub := openMQTT(t, n, mqtttest.Options{}).Subscribe("a/#", ifNew).Want("SUBACK 00",
			"a q0 retained new", "a/v1.0 q0 retained "+large)
		sub.Subscribe("a/#", ifNew).Subscribe("$a", never).Unsubscribe("$a").Unsubscribe("$a").Want("SUBACK 00",
			"SUBACK 00", "UNSUBACK 00", "UNSUBACK 11")
		sub.Subscribe("+", 1|noLocal|asPublished).Want("SUBACK 01", "a q1 #1 retained new", "ab q1 #2 retained other")
		sub.Publish(mqtttest.Message{Topic: "own", QoS: 1}).Want("PUBACK #1")
		for _, topic := range []string{"$a", "a/b", "b"} {
			pub.Publish(mqtttest.Message{Topic: topic, Payload: "live", Retain: true})
		}
		sub.Want("a/b q0 live", "b q0 retained live", "nothing")
	})
}

func TestMQTTPublishesAWillOnceOrNotAtAll(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		watcher := openMQTT(t, n, mqtttest.Options{}).Subscribe("will", 0).Want("SUBACK 00")
		device := func(id string, delay uint32) mqtttest.Options {
			return mqtttest.Options{
				ID:         id,
				Persistent: true,
				Will:       &mqtttest.Message{Topic: "will", Payload: id, Properties: mqtttest.Number(24, delay)},
			}
		}
		openMQTT(t, n, device("disconnected", 0)).Send(mqtttest.Disconnect, "").Want("closed")
		openMQTT(t, n, device("requested", 0)).Send(mqtttest.Disconnect, "\x04").Want("closed")
		watcher.Want("will q0 requested")

		old := openMQTT(t, n, device("taken", 0))
		mqtttest.Dial(t, n, mqtttest.Options{ID: "taken", Persistent: true}).Publish(mqtttest.Message{Topic: "will", Payload: "back"})
		old.Want("DISCONNECT 8e")
		watcher.Want("will q0 taken", "will q0 back")

		for _, id := range []string{"late", "resumed", "cleaned"} {
			wantSuccess(t, openMQTT(t, n, device(id, 30)).Close())
		}
		silent := device("silent", 0)
		silent.KeepAlive = 14
		openMQTT(t, n, silent)
		time.Sleep(20 * time.Second)
		mqtttest.Dial(t, n, mqtttest.Options{ID: "resumed", Persistent: true}).Want("CONNACK present 00")
		openMQTT(t, n, mqtttest.Options{ID: "cleaned"})
		watcher.Want("will q0 cleaned", "will q0 silent", "will q0 late", "nothing")
	})
}

func TestMQTTSharesASubscriptionUntilItsLastSessionEnds(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		const filter, queue = "$share/g/jobs", "/api/queues/%2F/mqtt-subscription-$share%2Fg%2Fjobs"
		o := mqtttest.Options{ID: "b", Persistent: true}
		a := openMQTT(t, n, mqtttest.Options{}).Subscribe(filter, 1).Want("SUBACK 01")
		b := openMQTT(t, n, o).Subscribe(filter, 1).Want("SUBACK 01")
		pub := openMQTT(t, n, mqtttest.Options{}).Publish(mqtttest.Message{Topic: "jobs", Payload: "1",
			QoS: 1}).Publish(mqtttest.Message{Topic: "jobs", Payload: "2", QoS: 1})
		a.Want("jobs q1 #1 1").Send(mqtttest.Disconnect, "")
		b.Want("jobs q1 #1 2", "jobs q1 #2 1")

		nodetest.Call(t, n, "DELETE", queue, "", 204)
		b.Want("DISCONNECT 98")
		b = mqtttest.Dial(t, n, o).Want("CONNACK present 00", "nothing")
		pub.Publish(mqtttest.Message{Topic: "jobs", Payload: "restored"})
		b.Want("jobs q0 restored").Unsubscribe(filter).Want("UNSUBACK 00")
		nodetest.Call(t, n, "GET", queue, "", 404)
	})
}

func TestMQTTTakesOverAnImportedQueue(t *testing.T) {
	withMQTT(t, func(c *config.Config) { c.MQTTQueueType = "quorum" }, func(t *testing.T, n *Node) {
		nodetest.Send(t, nodetest.Dial(t, n), "mqtt-subscription-oldqos1", "waiting")
		openMQTT(t, n, mqtttest.Options{ID: "old", Persistent: true}).Subscribe("t", 1).Want("SUBACK 01",
			"mqtt-subscription-oldqos1 q0 waiting")
		openMQTT(t, n, mqtttest.Options{ID: "new", Persistent: true}).Subscribe("t", 1).Want("SUBACK 01")
		nodetest.Talk(t, n, []nodetest.Exchange{{"GET", "/api/queues/%2F/mqtt-subscription-newqos1", "", 200, `"type":"quorum"`}})
	})
}

func TestMQTTUnsubscribesFromAnImportedBinding(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		const binding = `{"routing_key":"t","arguments":{"x-binding-key":"t","x-mqtt-subscription-opts":{"qos":1}}}`
		nodetest.Talk(t, n, []nodetest.Exchange{
			{"PUT", "/api/queues/%2F/mqtt-subscription-oldqos1", `{"durable":true}`, 201, ""},
			{"POST", "/api/bindings/%2F/e/amq.topic/q/mqtt-subscription-oldqos1", binding, 201, ""},
		})
		c := openMQTT(t, n, mqtttest.Options{ID: "old", Persistent: true})
		c.Subscribe("t", 1).Subscribe("end", 1).Unsubscribe("t").Want("SUBACK 01", "SUBACK 01", "UNSUBACK 00")
		c.Publish(mqtttest.Message{Topic: "t"}).Publish(mqtttest.Message{Topic: "end"}).Want("end q0")
	})
}

func TestMQTTKeepsAllQoS0MessagesOfAnAbsentClient(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		openMQTT(t, n, mqtttest.Options{ID: "c", Persistent: true}).Subscribe("t", 0).Want("SUBACK 00").Send(mqtttest.Disconnect,
			"").Want("closed")
		pub := openMQTT(t, n, mqtttest.Options{})
		for i := range 10_005 {
			pub.Publish(mqtttest.Message{Topic: "t", Payload: fmt.Sprint(i)})
		}
		pub.Publish(mqtttest.Message{Topic: "other", QoS: 1}).Want("PUBACK #1")
		sub := mqtttest.Dial(t, n, mqtttest.Options{ID: "c", Persistent: true}).Want("CONNACK present 00")
		for i := range 10_005 {
			sub.Want(fmt.Sprint("t q0 ", i))
		}
	})
}

// The burst is three times the queue's limit, and is in the log before the subscriber's first report.
func TestAFastMQTTSubscriberGetsAWholeBurstOfQoS0(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		const messages = 30_000
		sub := openMQTT(t, n, mqtttest.Options{}).Subscribe("t", 0).Want("SUBACK 00")
		var burst strings.Builder
		for i := range messages {
			burst.WriteString(mqttPacket(mqttPublish, mqtttest.Text("t")+fmt.Sprint(i)))
		}
		_, err := io.WriteString(openMQTT(t, n, mqtttest.Options{Version: 4}), burst.String())
		wantSuccess(t, err)
		for i := range messages {
			sub.Want(fmt.Sprint("t q0 ", i))
		}
	})
}

func TestMQTTClientsStillPingWhilePublishersAreBlocked(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		c := openMQTT(t, n, mqtttest.Options{})
		n.broker.Flow().SetAll("low on disk")
		c.Publish(mqtttest.Message{Topic: "t", QoS: 1}).Send(0xc0, "").Subscribe("other", 1).Want("PINGRESP", "SUBACK 01")
		n.broker.Flow().SetAll("")
		c.Want("PUBACK #1")
	})
}

func TestMQTTDropsAQoS2RepeatThatWaitedForTheEndOfAnAlarm(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		sub := openMQTT(t, n, mqtttest.Options{}).Subscribe("t", 2).Want("SUBACK 02")
		m := mqtttest.Message{Topic: "t", QoS: 2}
		pub := openMQTT(t, n, mqtttest.Options{Version: 4}).Publish(m).Want("PUBREC #1")
		n.broker.Flow().SetAll("low on disk")
		pub.Publish(m).Ack(mqtttest.Pubrel, 1).Send(0xc0, "").Want("PINGRESP")
		n.broker.Flow().SetAll("")
		sub.Want("t q2 #1", "nothing")
		pub.Want("PUBREC #1", "PUBCOMP #1")
	})
}

func TestMQTTSendsNoTopicThatAClientMayRejectAsMalformed(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		c := openMQTT(t, n, mqtttest.Options{}).Subscribe("#", 0).Want("SUBACK 00")
		for _, start := range []string{"a/", "v1.0/"} {
			for _, disallowed := range "\x01\u009f\ufdd0\uffff\U0001fffe" {
				c.Publish(mqtttest.Message{Topic: start + string(disallowed)}).Want(start + "\ufffd q0")
			}
		}
	})
}

func TestAnMQTTFilterWithADisallowedCharacterGetsTheExactTopic(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		for _, start := range []string{"a/", "v1.0/"} {
			for _, disallowed := range "\x01\u009f\ufdd0\uffff\U0001fffe" {
				level := start + string(disallowed)
				c := openMQTT(t, n, mqtttest.Options{}).Subscribe(level+"/+", 0).Want("SUBACK 00")
				c.Publish(mqtttest.Message{Topic: start + "\ufffd/b"}).Publish(mqtttest.Message{Topic: level + "/b"}).Want(level + "/b q0")
			}
		}
	})
}

func TestMQTTRefusesUnsupportedRequests(t *testing.T) {
	withMQTT(t, func(c *config.Config) { c.MQTTPacketBytesMax = 70_000 }, func(t *testing.T, n *Node) {
		nodetest.Call(t, n, "PUT", "/api/vhosts/wide", `{"fragments":2}`, 201)
		for want, o := range map[string]mqtttest.Options{
			"CONNACK 01": {Version: 6},
			"CONNACK 02": {Version: 4, Persistent: true},
			"CONNACK 04": {Version: 4, User: "guest"},
			"CONNACK 83": {User: "wide:guest", Password: "guest"},
			"CONNACK 85": {ID: "a\nb"},
			"CONNACK 87": {User: "missing:guest", Password: "guest"},
			"CONNACK 8c": {Properties: "\x15" + mqtttest.Text("SCRAM-SHA-1")},
			"CONNACK 90": {Will: &mqtttest.Message{Topic: "#"}},
			"closed":     {ID: strings.Repeat("x", 65_535)},
		} {
			mqtttest.Dial(t, n, o).Want(want, "closed")
		}
		for want, m := range map[string]mqtttest.Message{
			"81": {Topic: "\xff"},
			"82": {Properties: "\x23\x00\x01"},
			"90": {Topic: "a/+"},
			"94": {Topic: "t", Properties: "\x23\x00\x11"},
			"95": {Topic: "t", Payload: strings.Repeat("x", 70_000)},
		} {
			openMQTT(t, n, mqtttest.Options{}).Publish(m).Want("DISCONNECT "+want, "closed")
		}
		c := openMQTT(t, n, mqtttest.Options{ID: strings.Repeat("é", 500)})
		for _, filter := range []string{"", "a#", "#/a", "a/+b", "$share/g", "$share/+/a"} {
			c.Subscribe(filter, 0).Want("SUBACK 8f")
		}
		c.Subscribe("full", 1).Want("SUBACK 01")
		nodetest.Call(t, n, "PUT", "/api/policies/%2F/p", `{"pattern":"","definition":{"max-length":0,"overflow":"reject-publish"}}`, 201)
		openMQTT(t, n, mqtttest.Options{}).Publish(mqtttest.Message{Topic: "full", QoS: 2}).Ack(mqtttest.Pubrel, 1).Want("PUBREC #1 97",
			"PUBCOMP #1 92")
		openMQTT(t, n, mqtttest.Options{Version: 4}).Publish(mqtttest.Message{Topic: "full", QoS: 1}).Want("closed")
		for i := range 99 {
			c.Subscribe(fmt.Sprint("$share/g/", i), 0).Want("SUBACK 00")
		}
		c.Subscribe("$share/g/more", 0).Want("SUBACK 97", "DISCONNECT 97")
	})
}
