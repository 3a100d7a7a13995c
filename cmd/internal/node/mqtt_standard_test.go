package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// The first bytes of packets.
const (
	mqttPublish   = 0x30
	mqttSubscribe = 0x82
	mqttPingreq   = 0xc0
)

// The properties that have an integer of four bytes.
const (
	messageExpiry     = 2
	sessionExpiry     = 17
	maximumPacketSize = 39
)

func receiveMaximum(n byte) string { return string([]byte{33, 0, n}) }

// subscribeAll sends one SUBSCRIBE of MQTT 5.0 with several filters.
func subscribeAll(c *mqtttest.Client, qos byte, filters ...string) *mqtttest.Client {
	body := "\x00\x01\x00"
	for _, filter := range filters {
		body += mqtttest.Text(filter) + string([]byte{qos})
	}
	return c.Send(mqttSubscribe, body)
}

func TestAnMQTTReconnectDoesNotOvertakeTheLastPackets(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		watcher := openMQTT(t, n, mqtttest.Options{}).Subscribe("meter/+", 0).Want("SUBACK 00")
		o := mqtttest.Options{ID: "meter", Will: &mqtttest.Message{Topic: "meter/will"}}
		filler := mqtttest.Message{Topic: "unwatched", Payload: strings.Repeat("x", 200_000)}
		c := openMQTT(t, n, o)
		for visit := range 3 {
			for range 100 { // enough to make the broker pause its reading
				c.Publish(filler)
			}
			c.Publish(mqtttest.Message{Topic: "meter/data", Payload: fmt.Sprint(visit)}).Send(mqtttest.Disconnect, "")
			c = openMQTT(t, n, o)
			watcher.Want(fmt.Sprint("meter/data q0 ", visit))
		}
		watcher.Want("nothing")
	})
}

func TestAnMQTTTakeoverWaitsOnlyBrieflyForThePreviousConnection(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		o := mqtttest.Options{ID: "c"}
		old := openMQTT(t, n, o)
		takeOver := func(limit time.Duration) {
			t.Helper()
			begun := time.Now()
			old = openMQTT(t, n, o)
			if took := time.Since(begun); took > limit {
				t.Errorf("the takeover took %v, want at most %v", took, limit)
			}
		}
		takeOver(50 * time.Millisecond)
		n.broker.Flow().SetAll("low on disk")
		for range 100 { // the broker stops reading
			old.Publish(mqtttest.Message{Topic: "t", Payload: strings.Repeat("x", 200_000)})
		}
		takeOver(1100 * time.Millisecond)
	})
}

func TestAnMQTTSubackPrecedesItsRetainedMessages(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		pub := openMQTT(t, n, mqtttest.Options{})
		for _, topic := range []string{"a", "b"} {
			pub.Publish(mqtttest.Message{Topic: topic, Payload: "x", QoS: 1, Retain: true}).Want("PUBACK #1")
		}
		subscribeAll(openMQTT(t, n, mqtttest.Options{}), 0, "a", "b", "c").Want("SUBACK 000000", "a q0 retained x", "b q0 retained x")
		subscribeAll(openMQTT(t, n, mqtttest.Options{}), 1, "a", "b", "#/invalid").Want("SUBACK 01018f",
			"a q1 #1 retained x", "b q1 #2 retained x")
	})
}

func TestEveryMQTTPubrecGetsAPubrel(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		o := mqtttest.Options{ID: "c", Persistent: true, Properties: receiveMaximum(1)}
		sub := openMQTT(t, n, o).Subscribe("t", 2).Want("SUBACK 02")
		pub := openMQTT(t, n, mqtttest.Options{}).Publish(mqtttest.Message{Topic: "t", QoS: 2})
		sub.Want("t q2 #1").Ack(mqtttest.Pubrec, 1).Ack(mqtttest.Pubrec, 1).Want("PUBREL #1", "PUBREL #1")
		sub.Ack(mqtttest.Pubrec, 1).Want("PUBREL #1").Ack(mqtttest.Pubcomp, 1).Ack(mqtttest.Pubrec, 1).Want("PUBREL #1 92")

		// A PUBREL for a delivery that will come again would make its repeat a new message.
		pub.Publish(mqtttest.Message{Topic: "t", QoS: 2, ID: 2}).Publish(mqtttest.Message{Topic: "t", QoS: 2, ID: 3})
		sub.Want("t q2 #2")
		mqtttest.Dial(t, n, o).Want("CONNACK present 00", "t q2 #2 dup").Ack(mqtttest.Pubrec, 3).Want("nothing")
	})
}

func TestNoMQTTReplyExceedsTheMaximumPacketSize(t *testing.T) {
	withMQTT(t, func(c *config.Config) { c.MQTTKeepUnauthorized = true }, func(t *testing.T, n *Node) {
		limited := func(id string, bytes uint32) *mqtttest.Client {
			return mqtttest.Dial(t, n, mqtttest.Options{ID: id, User: "device", Properties: mqtttest.Number(maximumPacketSize, bytes)})
		}
		wantProperties := func(c *mqtttest.Client, prefix string, size int) {
			t.Helper()
			if !strings.HasPrefix(c.Properties, prefix) || len(c.Properties) != size {
				t.Errorf("the properties are %q, want %d bytes that begin with %q", c.Properties, size, prefix)
			}
		}
		nodetest.NewUser(t, n, "device", ".*", ".*", ".*")
		permitTopics(t, n, "^allowed")
		wantProperties(limited("", 30).Want("CONNACK 00"), "\x12", 25)
		wantProperties(limited("", 29).Want("CONNACK 95"), "", 0)
		limited("c", 4).Want("closed")

		c := limited("c", 8).Want("CONNACK 00")
		wantProperties(c, "\x21", 3)
		wantProperties(c.Publish(mqtttest.Message{Topic: "forbidden", QoS: 1}).Want("PUBACK #1 87"), "", 0)
		wantProperties(c.Publish(mqtttest.Message{Topic: "forbidden", QoS: 2}).Want("PUBREC #1 87"), "", 0)
		wantProperties(c.Ack(mqtttest.Pubrel, 1).Want("PUBCOMP #1 92"), "", 0)
		wantProperties(c.Ack(mqtttest.Pubrec, 1).Want("PUBREL #1 92"), "", 0)
		wantProperties(c.Subscribe("forbidden", 0).Want("SUBACK 87"), "", 0)
		wantProperties(c.Unsubscribe("#/invalid").Want("UNSUBACK 8f"), "", 0)
		wantProperties(subscribeAll(c, 0, "allowed/1", "allowed/2", "allowed/3", "allowed/4").Want("DISCONNECT 95"), "", 0)
	})
}

func TestMQTTExplainsARefusalOnlyToClientsThatWantIt(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		const noProblemInformation = "\x17\x00"
		for properties, explained := range map[string]bool{"": true, noProblemInformation: false} {
			c := openMQTT(t, n, mqtttest.Options{Properties: properties}).Subscribe("#/invalid", 0).Want("SUBACK 8f")
			if (c.Properties != "") != explained {
				t.Errorf("after a CONNECT with %q, the SUBACK has the properties %q", properties, c.Properties)
			}
		}
	})
}

func TestAMalformedMQTTPacketEndsItsConnection(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		for _, version := range []byte{4, 5} {
			none := strings.Repeat("\x00", int(version)-4) // no properties
			head := "\x00\x01" + none
			for _, x := range []struct {
				fault        string
				first        byte
				body, reason string
			}{
				{"a second CONNECT", 0x10, mqtttest.Text("MQTT") + string([]byte{version, 2, 0, 0}) + none + mqtttest.Text("c"), "82"},
				{"a surrogate", mqttPublish, mqtttest.Text("\xed\xa0\x80") + none, "81"},
				{"a null character", mqttPublish, mqtttest.Text("a\x00") + none, "81"},
				{"an empty topic", mqttPublish, mqtttest.Text("") + none, "90"},
				{"a wildcard in a topic", mqttPublish, mqtttest.Text("a/+") + none, "90"},
				{"QoS 3", mqttPublish | 6, mqtttest.Text("a") + head, "81"},
				{"the packet id 0", mqttPublish | 2, mqtttest.Text("a") + "\x00\x00" + none, "82"},
				{"flags in a PUBACK", mqtttest.Puback | 1, "\x00\x01", "81"},
				{"no flags in a PUBREL", 0x60, "\x00\x01", "81"},
				{"no flags in a SUBSCRIBE", 0x80, head + mqtttest.Text("a") + "\x00", "81"},
				{"a SUBSCRIBE without a filter", mqttSubscribe, head, "81"},
				{"invalid UTF-8 in a SUBSCRIBE", mqttSubscribe, head + mqtttest.Text("\xff") + "\x00", "81"},
				{"reserved options", mqttSubscribe, head + mqtttest.Text("a") + "\x40", "81"},
				{"a subscription at QoS 3", mqttSubscribe, head + mqtttest.Text("a") + "\x03", "81"},
				{"a shared subscription with No Local", mqttSubscribe, head + mqtttest.Text("$share/g/a") + "\x04", "82"},
				{"no flags in an UNSUBSCRIBE", 0xa0, head + mqtttest.Text("a"), "81"},
				{"an UNSUBSCRIBE without a filter", 0xa2, head, "81"},
				{"invalid UTF-8 in an UNSUBSCRIBE", 0xa2, head + mqtttest.Text("\xff"), "81"},
				{"flags in a DISCONNECT", mqtttest.Disconnect | 1, "", "81"},
				{"an AUTH", 0xf0, "", "82"},
			} {
				t.Logf("version %d: %s", version, x.fault)
				c := openMQTT(t, n, mqtttest.Options{Version: version}).Send(x.first, x.body).Send(mqttPingreq, "")
				if version == 5 {
					c.Want("DISCONNECT " + x.reason)
				}
				c.Want("closed")
			}
		}
	})
}

func TestAnInvalidFilterEndsAConnectionOfMQTT311(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		o := mqtttest.Options{Version: 4}
		for _, filter := range []string{"", "a#", "#/a", "a/+b"} {
			openMQTT(t, n, o).Subscribe(filter, 0).Want("closed")
			openMQTT(t, n, o).Unsubscribe(filter).Want("closed")
			openMQTT(t, n, mqtttest.Options{Version: 3}).Subscribe(filter, 0).Want("SUBACK 80").Subscribe("t", 0).Want("SUBACK 00")
		}
		openMQTT(t, n, o).Subscribe("$share/g", 0).Want("SUBACK 80").Subscribe("t", 0).Want("SUBACK 00") // valid in this version
	})
}

func TestARefusedQoS2PublishFreesItsPacketId(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		const policy = `{"pattern":"","definition":{"max-length":0,"overflow":"reject-publish"}}`
		sub := openMQTT(t, n, mqtttest.Options{}).Subscribe("t", 2).Want("SUBACK 02")
		nodetest.Call(t, n, "PUT", "/api/policies/%2F/p", policy, 201)
		m := mqtttest.Message{Topic: "t", QoS: 2}
		pub := openMQTT(t, n, mqtttest.Options{}).Publish(m).Want("PUBREC #1 97")
		nodetest.Call(t, n, "DELETE", "/api/policies/%2F/p", "", 204)
		pub.Publish(m).Want("PUBREC #1")
		sub.Want("t q2 #1", "nothing")
	})
}

func TestInvalidMQTTPropertiesEndTheirConnection(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		for properties, reason := range map[string]string{
			"\x03" + mqtttest.Text("\xff"): "82", // the content type
			"\x08" + mqtttest.Text("\xff"): "82", // the response topic
			"\x08" + mqtttest.Text("a/#"):  "82",
			"\x0b\x01":                     "81", // a subscription identifier
			"\x23\x00\x00":                 "94", // the topic alias 0
			mqtttest.User("a", "\xff"):     "82",
		} {
			m := mqtttest.Message{Topic: "t", Properties: properties}
			openMQTT(t, n, mqtttest.Options{}).Publish(m).Want("DISCONNECT "+reason, "closed")
		}
		o := mqtttest.Options{ID: "c", Persistent: true}
		const lastAlias = "\x23\x00\x10"
		openMQTT(t, n, o).Publish(mqtttest.Message{Topic: "t", QoS: 1, Properties: lastAlias}).Want("PUBACK #1")
		mqtttest.Dial(t, n, o).Publish(mqtttest.Message{Properties: lastAlias}).Want("CONNACK present 00", "DISCONNECT 82")
	})
}

func TestAMalformedMQTTConnectHasNoEffect(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		watcher := openMQTT(t, n, mqtttest.Options{}).Subscribe("#", 0).Want("SUBACK 00")
		for _, version := range []byte{4, 5} {
			none := strings.Repeat("\x00", int(version)-4) // no properties
			connect := func(flags byte, payload string) string {
				return mqtttest.Text("MQTT") + string([]byte{version, flags, 0, 0}) + none + payload
			}
			id := mqtttest.Text("c")
			will := none + mqtttest.Text("will") + mqtttest.Text("gone")
			for fault, body := range map[string]string{
				"the reserved flag":                   connect(0x03, id),
				"a will's QoS without a will":         connect(0x0a, id),
				"a will's retain flag without a will": connect(0x22, id),
				"a will at QoS 3":                     connect(0x1e, id+will),
				"a missing will":                      connect(0x06, id),
				"a missing user name":                 connect(0x82, id),
				"a missing password":                  connect(0xc2, id+mqtttest.Text("guest")),
				"a field without its flag":            connect(0x02, id+mqtttest.Text("guest")),
				"a missing client id":                 connect(0x02, ""),
				"invalid UTF-8 in the client id":      connect(0x02, mqtttest.Text("\xff")),
				"invalid UTF-8 in the will's topic":   connect(0x06, id+none+mqtttest.Text("\xff")+mqtttest.Text("")),
				"invalid UTF-8 in the user name":      connect(0x82, id+mqtttest.Text("\xff")),
			} {
				t.Logf("version %d: %s", version, fault)
				c := mqtttest.DialOnly(t, n, version).Send(0x10, body).Publish(mqtttest.Message{Topic: "after"})
				if version == 5 {
					c.Want("CONNACK 81")
				}
				c.Want("closed")
			}
			mqtttest.DialOnly(t, n, version).Send(0x10, strings.Replace(connect(0x02, id), "MQTT", "HTTP", 1)).Want("closed")
			mqtttest.DialOnly(t, n, version).Publish(mqtttest.Message{Topic: "first"}).Want("closed")
		}
		watcher.Want("nothing")
	})
}

func TestAnMQTTDeliveryThatItsClientRefusesDoesNotComeAgain(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		o := mqtttest.Options{ID: "c", Persistent: true}
		c := openMQTT(t, n, o).Subscribe("$share/g/t", 2).Want("SUBACK 02")
		pub := openMQTT(t, n, mqtttest.Options{})
		pub.Publish(mqtttest.Message{Topic: "t", QoS: 1}).Publish(mqtttest.Message{Topic: "t", QoS: 2, ID: 2})
		c.Want("t q1 #1", "t q2 #2")
		other := openMQTT(t, n, mqtttest.Options{}).Subscribe("$share/g/t", 2).Want("SUBACK 02")
		c.Send(mqtttest.Puback, "\x00\x01\x80").Send(mqtttest.Pubrec, "\x00\x02\x80").Want("nothing")
		mqtttest.Dial(t, n, o).Want("CONNACK present 00", "nothing")
		other.Want("nothing")
	})
}

func TestAnMQTTClientWithAFullWindowGetsAllOtherPackets(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		c := openMQTT(t, n, mqtttest.Options{Properties: receiveMaximum(1)}).Subscribe("t", 1).Want("SUBACK 01")
		pub := openMQTT(t, n, mqtttest.Options{})
		pub.Publish(mqtttest.Message{Topic: "t", QoS: 1}).Publish(mqtttest.Message{Topic: "t", QoS: 1, ID: 2})
		c.Want("t q1 #1").Send(mqttPingreq, "").Want("PINGRESP").Publish(mqtttest.Message{Topic: "other", QoS: 1}).Want("PUBACK #1")
		c.Unsubscribe("t").Want("UNSUBACK 00", "nothing").Ack(mqtttest.Puback, 1).Want("t q1 #2")
	})
}

func TestAnMQTTSessionEndsOnlyAfterItsConnectionAndItsExpiry(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		o := mqtttest.Options{ID: "c", Persistent: true}
		c := openMQTT(t, n, mqtttest.Options{ID: "c", Properties: mqtttest.Number(sessionExpiry, 5)})
		c.Want("nothing").Send(mqtttest.Disconnect, "").Want("closed")
		time.Sleep(4 * time.Second)
		c = mqtttest.Dial(t, n, o).Want("CONNACK present 00")
		c.Send(mqtttest.Disconnect, "\x00\x05"+mqtttest.Number(sessionExpiry, 5)).Want("closed")
		time.Sleep(6 * time.Second)
		openMQTT(t, n, o)
	})
}

func TestNoLocalHoldsForOverlappingMQTTSubscriptionsAndForWills(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		const noLocal = 0x04
		o := mqtttest.Options{ID: "c", Persistent: true}
		own := mqtttest.Message{Topic: "t", QoS: 2}
		c := openMQTT(t, n, o).Subscribe("#", 2|noLocal).Subscribe("t", 1).Want("SUBACK 02", "SUBACK 01")
		wantOnlyQoS1 := func(id int) {
			t.Helper()
			got := []string{c.Publish(own).Next(), c.Next()}
			if want := fmt.Sprint("t q1 #", id); !slices.Contains(got, want) {
				t.Fatalf("got %q, want %q", got, want)
			}
			c.Ack(mqtttest.Puback, id).Ack(mqtttest.Pubrel, 1).Want("PUBCOMP #1")
		}
		wantOnlyQoS1(1)
		o.Will = &mqtttest.Message{Topic: "will", QoS: 1}
		c = mqtttest.Dial(t, n, o).Want("CONNACK present 00")
		wantOnlyQoS1(2)
		c = mqtttest.Dial(t, n, o).Want("CONNACK present 00", "nothing")
		openMQTT(t, n, mqtttest.Options{}).Publish(own)
		c.Want("t q2 #4")
	})
}

func TestTheExpiryOfAWillCountsDownFromItsPublish(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		const messageExpiry = 0x02
		absent := mqtttest.Options{ID: "absent", Persistent: true}
		openMQTT(t, n, absent).Subscribe("t", 1).Want("SUBACK 01").Send(mqtttest.Disconnect, "").Want("closed")
		will := &mqtttest.Message{Topic: "t", Payload: "x", QoS: 1, Retain: true, Properties: mqtttest.Number(messageExpiry, 60)}
		device := openMQTT(t, n, mqtttest.Options{ID: "device", Will: will})
		time.Sleep(3 * time.Second)
		device.Send(mqtttest.Disconnect, "\x04").Want("closed")
		time.Sleep(5500 * time.Millisecond)
		queued := mqtttest.Dial(t, n, absent).Want("CONNACK present 00", "t q1 #1 x")
		retained := openMQTT(t, n, mqtttest.Options{}).Subscribe("t", 0).Want("SUBACK 00", "t q0 retained x")
		if want := mqtttest.Number(messageExpiry, 55); queued.Properties != want || retained.Properties != want {
			t.Errorf("the queued will has %q, and the retained one %q; want %q", queued.Properties, retained.Properties, want)
		}
		time.Sleep(2 * time.Second)
		resent := mqtttest.Dial(t, n, absent).Want("CONNACK present 00", "t q1 #1 dup x")
		if want := mqtttest.Number(messageExpiry, 53); resent.Properties != want {
			t.Errorf("the resent will has %q, want %q", resent.Properties, want)
		}
	})
}

func TestABacklogKeepsItsIdentifierWhenItsSubscriptionGetsAnotherQoS(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		const identifier, receiveOne = "\x0b\x05", "\x21\x00\x01"
		subscribe := "\x00\x01\x02" + identifier + mqtttest.Text("$t")
		c := openMQTT(t, n, mqtttest.Options{ID: "c", Properties: receiveOne}).Send(0x82, subscribe+"\x01").Want("SUBACK 01")
		publisher := openMQTT(t, n, mqtttest.Options{})
		for range 2 {
			publisher.Publish(mqtttest.Message{Topic: "$t", QoS: 1}).Want("PUBACK #1")
		}
		c.Want("$t q1 #1").Send(0x82, subscribe+"\x00").Want("SUBACK 00").Ack(mqtttest.Puback, 1).Want("$t q1 #2")
		if c.Properties != identifier {
			t.Errorf("the second message has the properties %q", c.Properties)
		}
	})
}
