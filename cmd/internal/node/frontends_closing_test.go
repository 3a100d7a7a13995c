package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/stomptest"
)

// connectSTOMP connects a STOMP client, and returns the broker's refusal, if any.
func connectSTOMP(t *testing.T, n *Node, headers ...string) (*stomptest.Client, error) {
	t.Helper()
	conn, err := nodetest.Connect("tcp", address(n, "stomp"))
	succeeds(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	succeeds(t, conn.SetDeadline(time.Now().Add(nodetest.Timeout)))
	c := stomptest.On(conn)
	_, err = c.Connect(headers...)
	return c, err
}

// withTwoFrontEnds runs a test with a node and a proxy that both serve MQTT and STOMP.
func withTwoFrontEnds(t *testing.T, test func(t *testing.T, n, proxy *Node)) {
	withMQTT(t, func(c *config.Config) { c.STOMP = "127.0.0.1:0" }, func(t *testing.T, n *Node) {
		c := settings(t, 2)
		c.MQTT = "127.0.0.1:0"
		c.STOMP = "127.0.0.1:0"
		test(t, n, joinWithSettings(t, n, c))
	})
}

func TestMQTTClientsLearnWhyTheBrokerClosesTheirConnections(t *testing.T) {
	withTwoFrontEnds(t, func(t *testing.T, _, n *Node) {
		nodetest.NewUser(t, n, "device", ".*", ".*", ".*")
		for _, path := range []string{"/api/connections/username/device", "/api/sessions/%2F/mqtt%C2%A0c", "/api/users/device"} {
			c := openMQTT(t, n, mqtttest.Options{ID: "c", User: "device"})
			nodetest.Call(t, n, "DELETE", path, "", 204)
			c.Want("DISCONNECT 98", "closed")
		}
		c := openMQTT(t, n, mqtttest.Options{})
		stop(t, n)
		c.Want("DISCONNECT 8b", "closed")
	})
}

func TestMQTTAndSTOMPSessionsLeaveADrainedNode(t *testing.T) {
	withTwoFrontEnds(t, func(t *testing.T, n, drained *Node) {
		watcher := openMQTT(t, n, mqtttest.Options{}).Subscribe("will", 0).Want("SUBACK 00")
		o := mqtttest.Options{ID: "c", Persistent: true, Will: &mqtttest.Message{Topic: "will", Properties: mqtttest.Number(24, 60)}}
		device := openMQTT(t, drained, o).Subscribe("t", 2).Want("SUBACK 02")
		subscribe := func(at *Node) *stomptest.Client {
			c, err := connectSTOMP(t, at, "x-session-id:s")
			succeeds(t, err)
			succeeds(t, c.Do(stomptest.New("SUBSCRIBE", "id:1", "destination:/topic/t", "ack:client")))
			return c
		}
		page := subscribe(drained)
		watcher.Publish(mqtttest.Message{Topic: "t", Payload: "kept", QoS: 2}).Want("PUBREC #1")

		eventually(t, "the drain begins", func() bool { return n.management.Placement.SetDraining(t.Context(), "", 2, true) == nil })
		device.Want("t q2 #1 kept", "DISCONNECT 9c", "closed")
		if reply := fmt.Sprint(page.Reply()); !strings.Contains(reply, "node is drained") {
			t.Errorf("the STOMP client got %s", reply)
		}
		mqtttest.Dial(t, drained, o).Want("CONNACK 9c")
		mqtttest.Dial(t, n, o).Want("CONNACK present 00", "t q2 #1 dup kept")
		if m, err := subscribe(n).Message(); err != nil || m.Body != "kept" {
			t.Errorf("the resumed STOMP session got %v (%v)", m, err)
		}
		watcher.Want("nothing")
	})
}

func TestOnlyLiveSTOMPClientsMakeTheirSessionContended(t *testing.T) {
	withMQTT(t, func(c *config.Config) { c.STOMP = "127.0.0.1:0" }, func(t *testing.T, n *Node) {
		for _, alive := range []bool{false, true} {
			id := fmt.Sprint("x-session-id:", alive)
			c, err := connectSTOMP(t, n, id)
			for i := 0; i < 6 && err == nil; i++ {
				old := c
				c, err = connectSTOMP(t, n, id)
				time.Sleep(time.Second)
				if alive {
					_, _ = old.Reply() // the error that reports the takeover
					succeeds(t, old.Close())
				}
				time.Sleep(3 * time.Second)
			}
			if strings.Contains(fmt.Sprint(err), "session contended") != alive {
				t.Errorf("with clients that are alive (%v), the last CONNECT got %v", alive, err)
			}
		}
	})
}
