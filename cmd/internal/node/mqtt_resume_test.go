package node

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/replication"
)

// publishAll publishes messages, and waits until the broker has them.
func publishAll(t *testing.T, n *Node, messages ...mqtttest.Message) {
	t.Helper()
	pub := openMQTT(t, n, mqtttest.Options{})
	for _, m := range messages {
		pub.Publish(m)
		switch m.QoS {
		case 1:
			pub.Want("PUBACK #1")
		case 2:
			pub.Want("PUBREC #1").Ack(mqtttest.Pubrel, 1).Want("PUBCOMP #1")
		}
	}
}

// expiring returns a message that has expired after a client has waited for "nothing".
func expiring(topic string, qos byte) mqtttest.Message {
	return mqtttest.Message{Topic: topic, QoS: qos, Properties: mqtttest.Number(messageExpiry, 5)}
}

// finishQoS2 completes the handshake of a QoS 2 delivery.
func finishQoS2(c *mqtttest.Client, id int) *mqtttest.Client {
	return c.Ack(mqtttest.Pubrec, id).Want(fmt.Sprint("PUBREL #", id)).Ack(mqtttest.Pubcomp, id)
}

// stallingNetwork can hold back all that a node writes to the connections that it has dialled.
type stallingNetwork struct {
	platform.Network
	resumed atomic.Pointer[chan struct{}] // nil before the stall
}

type stallingConn struct {
	net.Conn
	network *stallingNetwork
}

func (n *stallingNetwork) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := n.Network.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return stallingConn{conn, n}, nil
}

func (c stallingConn) Write(b []byte) (int, error) {
	if resumed := c.network.resumed.Load(); resumed != nil {
		<-*resumed
	}
	return c.Conn.Write(b)
}

// stall makes the node look dead to its peers until the test calls resume, or ends.
func (n *stallingNetwork) stall(t *testing.T) (resume func()) {
	resumed := make(chan struct{})
	n.resumed.Store(&resumed)
	resume = sync.OnceFunc(func() { close(resumed) })
	t.Cleanup(resume)
	return resume
}

// joinForMQTT adds a node without replicas that has an MQTT listener, and the prefetch of member.
func joinForMQTT(t *testing.T, member *Node) (*Node, *stallingNetwork) {
	t.Helper()
	c := settings(t, 2)
	c.MQTT = "127.0.0.1:0"
	c.MQTTPrefetch = member.cfg.MQTTPrefetch
	c.Join = "http://" + address(member, protocolHTTP)
	succeeds(t, member.mover.SetBalance(t.Context(), false))
	succeeds(t, member.groups.Node().Change(t.Context(), 0, replication.Add, c.NodeID, c.Peer))
	o := options(t, c)
	network := &stallingNetwork{Network: o.Network}
	o.Network = network
	n := startWith(t, o)
	ready(t, n)
	return n, network
}

func TestAResumedMQTTSessionTellsRepeatsFromFirstAttempts(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		other, _ := joinForMQTT(t, n)
		for _, x := range []struct {
			topic string
			at    *Node
			end   func(*mqtttest.Client)
		}{
			{"disconnect", n, func(c *mqtttest.Client) { c.Send(mqtttest.Disconnect, "").Want("closed") }},
			{"loss", n, func(c *mqtttest.Client) { wantSuccess(t, c.Close()) }},
			{"error", n, func(c *mqtttest.Client) { c.Send(0xf0, "").Want("DISCONNECT 82") }},
			{"takeover", n, func(*mqtttest.Client) {}},
			{"elsewhere", other, func(*mqtttest.Client) {}},
		} {
			o := mqtttest.Options{ID: x.topic, Persistent: true, Properties: receiveMaximum(2)}
			sub := openMQTT(t, x.at, o).Subscribe(x.topic, 2).Want("SUBACK 02")
			publishAll(t, n, expiring(x.topic, 1), expiring(x.topic, 2), expiring(x.topic, 1), expiring(x.topic, 2),
				mqtttest.Message{Topic: x.topic}, mqtttest.Message{Topic: x.topic, QoS: 1}, mqtttest.Message{Topic: x.topic, QoS: 2})
			x.end(sub.Want(x.topic+" q1 #1", x.topic+" q2 #2", "nothing"))

			// A connection with a smaller window passes on the knowledge that it does not use.
			begun := time.Now()
			o.Properties = receiveMaximum(1)
			x.end(mqtttest.Dial(t, x.at, o).Want("CONNACK present 00", x.topic+" q1 #1 dup"))
			o.Properties = ""
			sub = mqtttest.Dial(t, n, o).Want("CONNACK present 00", x.topic+" q1 #1 dup", x.topic+" q2 #2 dup")
			sub.Want(x.topic+" q0", x.topic+" q1 #6", x.topic+" q2 #7")
			if took := time.Since(begun); took >= time.Second {
				t.Errorf("%s: two resumes took %v", x.topic, took)
			}
			sub.Want("nothing")
		}
	})
}

func TestAfterTheLossOfItsNodeAnMQTTSessionRepeatsAllThatCanHaveBeenSent(t *testing.T) {
	withMQTT(t, func(c *config.Config) { c.MQTTPrefetch = 3 }, func(t *testing.T, n *Node) {
		lost, network := joinForMQTT(t, n)
		leaveThreeUnderWay := func(id string, qos byte) mqtttest.Options {
			o := mqtttest.Options{ID: id, Persistent: true}
			sub := openMQTT(t, lost, o).Subscribe(id, 2).Want("SUBACK 02")
			for range 20 {
				publishAll(t, n, expiring(id, qos))
			}
			publishAll(t, n, mqtttest.Message{Topic: id, QoS: qos, Payload: "lasting"})
			for i := 1; i <= 3; i++ {
				sub.Want(fmt.Sprintf("%s q%d #%d", id, qos, i))
			}
			sub.Want("nothing")
			return o
		}
		qos1, same, smaller := leaveThreeUnderWay("a", 1), leaveThreeUnderWay("b", 2), leaveThreeUnderWay("c", 2)
		changed := mqtttest.Options{ID: "d", Persistent: true}
		sub := openMQTT(t, lost, changed).Subscribe("d", 2).Want("SUBACK 02")
		publishAll(t, n, mqtttest.Message{Topic: "d", QoS: 2})
		sub.Want("d q2 #1").Subscribe("d", 1).Want("SUBACK 01", "nothing")
		defer network.stall(t)()

		sub = mqtttest.Dial(t, n, qos1).Want("CONNACK present 00", "a q1 #1 dup", "a q1 #2 dup", "a q1 #3 dup")
		sub.Ack(mqtttest.Puback, 1).Want("a q1 #21 dup lasting")
		sub = mqtttest.Dial(t, n, same).Want("CONNACK present 00", "b q2 #1 dup", "b q2 #2 dup", "b q2 #3 dup")
		finishQoS2(sub, 1).Want("b q2 #21 dup lasting")
		mqtttest.Dial(t, n, changed).Want("CONNACK present 00", "d q2 #1 dup")

		// With a smaller window, the client must still be able to release the packet ids that it has.
		smaller.Properties = receiveMaximum(1)
		sub = mqtttest.Dial(t, n, smaller).Want("CONNACK present 00", "c q2 #1 dup").Ack(mqtttest.Pubrec, 1)
		for id := 1; id <= 3; id++ {
			sub.Want(fmt.Sprint("PUBREL #", id)).Ack(mqtttest.Pubcomp, id)
		}
		sub.Want("c q2 #21 dup lasting")
	})
}

func TestAnMQTTRepeatKeepsTheOptionsOfItsFirstAttempt(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		const asPublished, noRetained, identifier = 0x08, 0x20, "\x0b\x07"
		for i, x := range []struct {
			filter, topic string
			change        func(c *mqtttest.Client, filter string)
		}{
			{"a", "a", func(c *mqtttest.Client, filter string) { c.Subscribe(filter, 1|noRetained).Want("SUBACK 01") }},
			{"b", "b", func(c *mqtttest.Client, filter string) { c.Subscribe(filter, noRetained).Want("SUBACK 00") }},
			{"$c", "$c", func(c *mqtttest.Client, filter string) { c.Unsubscribe(filter).Want("UNSUBACK 00") }},
			{"$share/g/d.e", "d.e", func(c *mqtttest.Client, filter string) { c.Unsubscribe(filter).Want("UNSUBACK 00") }},
		} {
			o := mqtttest.Options{ID: fmt.Sprint(i), Persistent: true}
			list := mqtttest.Text(x.filter) + string([]byte{2 | asPublished})
			sub := openMQTT(t, n, o).Send(mqttSubscribe, "\x00\x01\x02"+identifier+list).Want("SUBACK 02")
			publishAll(t, n, mqtttest.Message{Topic: x.topic, QoS: 2, Retain: true, Payload: "x"})
			x.change(sub.Want(x.topic+" q2 #1 retained x"), x.filter)
			for range 2 {
				sub = mqtttest.Dial(t, n, o).Want("CONNACK present 00", x.topic+" q2 #1 dup retained x")
				if sub.Properties != identifier {
					t.Errorf("%s: the repeat has the properties %q", x.filter, sub.Properties)
				}
			}
			finishQoS2(sub, 1).Want("nothing")
		}
	})
}

func TestAnMQTTRepeatThatNoLongerFitsFreesItsPacketId(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		o := mqtttest.Options{ID: "c", Persistent: true}
		sub := openMQTT(t, n, o).Subscribe("t", 2).Want("SUBACK 02")
		publishAll(t, n, mqtttest.Message{Topic: "t", QoS: 2, Payload: "more than twenty bytes"})
		sub.Want("t q2 #1 more than twenty bytes")
		o.Properties = mqtttest.Number(maximumPacketSize, 20)
		mqtttest.Dial(t, n, o).Want("CONNACK present 00", "PUBREL #1", "nothing")
	})
}

func TestASharedQoS2DeliveryThatWasSentGoesToNoOtherClient(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		const policy = `{"pattern":"share",
			"definition":{"mqtt-single-receiver":true,"dead-letter-exchange":"","dead-letter-routing-key":"dead"}}`
		nodetest.Call(t, n, "PUT", "/api/queues/%2F/dead", `{"durable":true}`, 201)
		nodetest.Call(t, n, "PUT", "/api/policies/%2F/p", policy, 201)
		const lasting = "\x11\x00\x00\x00\x05"
		for _, x := range []struct {
			topic, properties string
			end               func(*mqtttest.Client)
		}{
			{"loss", "", func(c *mqtttest.Client) { wantSuccess(t, c.Close()) }},
			{"expiry", lasting, func(c *mqtttest.Client) { wantSuccess(t, c.Close()) }},
			{"clean", lasting, func(*mqtttest.Client) { openMQTT(t, n, mqtttest.Options{ID: "clean"}) }},
		} {
			// The first delivery takes a place in the window, so the shared queue's last one is not sent.
			first := openMQTT(t, n, mqtttest.Options{ID: x.topic, Properties: x.properties + receiveMaximum(3)})
			subscribeAll(first, 2, "own", "$share/g/"+x.topic).Want("SUBACK 0202")
			publishAll(t, n, mqtttest.Message{Topic: "own", QoS: 1}, mqtttest.Message{Topic: x.topic, QoS: 2, Payload: "sent"},
				mqtttest.Message{Topic: x.topic, QoS: 1}, mqtttest.Message{Topic: x.topic, QoS: 2, Payload: "held"})
			first.Want("own q1 #1", x.topic+" q2 #2 sent", x.topic+" q1 #3")
			second := openMQTT(t, n, mqtttest.Options{}).Subscribe("$share/g/"+x.topic, 2).Want("SUBACK 02")
			x.end(first)
			second.Want(x.topic+" q1 #1", x.topic+" q2 #2 held", "nothing")
			if got := nodetest.Take(t, nodetest.Dial(t, n), "dead"); got != "sent" {
				t.Errorf("%s: the dead letter is %q", x.topic, got)
			}
		}
	})
}

func TestASharedQoS2DeliveryOutlivesItsWorkerByDefault(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		first := openMQTT(t, n, mqtttest.Options{}).Subscribe("$share/g/t", 2).Want("SUBACK 02")
		publishAll(t, n, mqtttest.Message{Topic: "t", QoS: 2, Payload: "sent"})
		first.Want("t q2 #1 sent")
		second := openMQTT(t, n, mqtttest.Options{}).Subscribe("$share/g/t", 2).Want("SUBACK 02")
		wantSuccess(t, first.Close())
		second.Want("t q2 #1 sent")
	})
}

func TestLeavingASharedMQTTSubscriptionFinishesItsBegunDeliveries(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		const filter = "$share/g/t"
		o := mqtttest.Options{ID: "c", Persistent: true}
		sub := openMQTT(t, n, o).Subscribe(filter, 2).Want("SUBACK 02")
		publishAll(t, n, mqtttest.Message{Topic: "t", QoS: 2}, mqtttest.Message{Topic: "t", QoS: 2})
		sub.Want("t q2 #1", "t q2 #2")
		other := openMQTT(t, n, mqtttest.Options{}).Subscribe(filter, 2).Want("SUBACK 02")
		o.Properties = receiveMaximum(1)
		sub = mqtttest.Dial(t, n, o).Want("CONNACK present 00", "t q2 #1 dup").Unsubscribe(filter).Want("UNSUBACK 00")
		finishQoS2(sub, 1).Want("t q2 #2 dup")
		mqtttest.Dial(t, n, o).Want("CONNACK present 00", "t q2 #2 dup")
		other.Want("nothing")
	})
}
