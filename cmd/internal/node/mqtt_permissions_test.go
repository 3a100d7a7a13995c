package node

import (
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// permitTopics sets the topic permissions of the user "device".
func permitTopics(t *testing.T, n *Node, pattern string) {
	t.Helper()
	nodetest.Call(t, n, "PUT", "/api/topic-permissions/%2F/device",
		fmt.Sprintf(`{"exchange":"amq.topic","write":%[1]q,"read":%[1]q}`, pattern), 201)
}

func TestMQTTTopicPermissionsCoverEveryUseOfATopic(t *testing.T) {
	withMQTT(t, func(c *config.Config) { c.MQTTKeepUnauthorized = true }, func(t *testing.T, n *Node) {
		nodetest.NewUser(t, n, "device", ".*", ".*", ".*")
		permitTopics(t, n, `^d\.{client_id}\.`)
		openMQTT(t, n, mqtttest.Options{}).Publish(mqtttest.Message{
			Topic:   "d/2/x",
			Payload: "secret",
			QoS:     1,
			Retain:  true,
		}).Want("PUBACK #1")
		c := openMQTT(t, n, mqtttest.Options{ID: "1", User: "device"})
		mqtttest.Dial(t, n, mqtttest.Options{ID: "1", User: "device", Will: &mqtttest.Message{Topic: "d/2/x"}}).Want("CONNACK 87")
		c.Publish(mqtttest.Message{Topic: "d/1/x", QoS: 1}).Publish(mqtttest.Message{
			Topic:  "d/2/x",
			QoS:    1,
			ID:     2,
			Retain: true,
		}).Want("PUBACK #1", "PUBACK #2 87")
		for _, filter := range []string{"#", "d/+/x", "d/2/x", "$share/d.1./d/2/x"} {
			c.Subscribe("$share/g/d/1/#", 1).Subscribe(filter, 0).Want("SUBACK 01", "SUBACK 87")
		}
		for _, id := range []string{"*", "+", "#", ".*", "."} {
			openMQTT(t, n, mqtttest.Options{ID: id, User: "device"}).Subscribe("d/+/x", 0).Want("SUBACK 87")
		}
		openMQTT(t, n, mqtttest.Options{ID: "2", User: "device"}).Subscribe("d/2/#", 0).Want("SUBACK 00", "d/2/x q0 retained secret")
	})
}

func TestAnMQTTSessionBelongsToItsUser(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		nodetest.NewUser(t, n, "device", ".*", ".*", ".*")
		owner := openMQTT(t, n, mqtttest.Options{ID: "c", Persistent: true}).Subscribe("t", 1).Want("SUBACK 01")
		mqtttest.Dial(t, n, mqtttest.Options{ID: "c", User: "device"}).Want("CONNACK 85")
		owner.Send(mqtttest.Disconnect, "").Want("closed")
		mqtttest.Dial(t, n, mqtttest.Options{ID: "c", User: "device", Persistent: true}).Want("CONNACK 85")
		_, ch := nodetest.ChannelAs(t, n, "device")
		if _, _, err := ch.Get("mqtt-subscription-cqos1", true); err == nil {
			t.Error("another user can read the session's queue")
		}
		nodetest.Call(t, n, "DELETE", "/api/sessions/%2F/mqtt%20c", "", 204)
		openMQTT(t, n, mqtttest.Options{ID: "c", User: "device"})
	})
}

func TestARevokedTopicEndsTheConnectionsThatSubscribeToIt(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		nodetest.NewUser(t, n, "device", ".*", ".*", ".*")
		open := func(id, filter string) *mqtttest.Client {
			return openMQTT(t, n, mqtttest.Options{ID: id, User: "device", Persistent: true}).Subscribe(filter, 0).Want("SUBACK 00")
		}
		kept, all, wide := open("kept", "kept/a"), open("all", "#"), open("wide", "kept/+")
		left := open("left", "other").Unsubscribe("other").Want("UNSUBACK 00")
		replaced := open("resumed", "other")
		resumed := mqtttest.Dial(t, n, mqtttest.Options{ID: "resumed", User: "device", Persistent: true}).Want("CONNACK present 00")
		replaced.Want("DISCONNECT 8e")
		permitTopics(t, n, `^kept[.][a*]$`)
		for _, c := range []*mqtttest.Client{all, wide, resumed} {
			c.Want("DISCONNECT 87")
		}
		openMQTT(t, n, mqtttest.Options{}).Publish(mqtttest.Message{Topic: "kept/a"})
		kept.Want("kept/a q0")
		left.Want("nothing")
	})
}

func TestRevokedPermissionsEndMQTTWillsAndConnections(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		nodetest.NewUser(t, n, "device", ".*", ".*", ".*")
		watcher := openMQTT(t, n, mqtttest.Options{}).Subscribe("will", 0).Want("SUBACK 00")
		o := mqtttest.Options{ID: "c", User: "device", Persistent: true, Will: &mqtttest.Message{Topic: "will"}}
		c := openMQTT(t, n, o).Subscribe("kept", 0).Subscribe("revoked", 0).Subscribe("$share/g/shared", 0).Want("SUBACK 00",
			"SUBACK 00", "SUBACK 00")
		permitTopics(t, n, "^kept")
		c.Want("DISCONNECT 87")
		watcher.Publish(mqtttest.Message{Topic: "shared", QoS: 1}).Want("PUBACK #1")
		o.Will = nil
		mqtttest.Dial(t, n, o).Want("CONNACK 87")
		o.Persistent = false
		c = openMQTT(t, n, o).Subscribe("kept", 0).Want("SUBACK 00")
		watcher.Want("nothing").Publish(mqtttest.Message{Topic: "revoked"}).Publish(mqtttest.Message{Topic: "kept"})
		c.Want("kept q0")
		nodetest.Permit(t, n, "device", ".*", ".*", "^amq", 204)
		c.Want("DISCONNECT 87")
		openMQTT(t, n, mqtttest.Options{Version: 4, User: "device"}).Subscribe("kept", 0).Want("SUBACK 80", "closed")
		c = openMQTT(t, n, mqtttest.Options{Version: 4, User: "device"}).Publish(mqtttest.Message{Topic: "kept", QoS: 1})
		c.Publish(mqtttest.Message{Topic: "other", QoS: 1}).Want("PUBACK #1", "closed")
	})
}
