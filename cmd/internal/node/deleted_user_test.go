package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// revocations are the ways in which the user ann loses access.
var revocations = map[string]func(*testing.T, *Node){
	"deleted": func(t *testing.T, n *Node) { nodetest.Call(t, n, "DELETE", "/api/users/ann", "", 204) },
	"deleted with others": func(t *testing.T, n *Node) {
		nodetest.Call(t, n, "POST", "/api/users/bulk-delete", `{"users":["none","ann"]}`, 204)
	},
	"deleted by an interrupted request": func(t *testing.T, n *Node) { succeed(t, n.accounts.DeleteUser(t.Context(), "guest", "ann")) },
	"without permissions":               func(t *testing.T, n *Node) { nodetest.Call(t, n, "DELETE", "/api/permissions/%2F/ann", "", 204) },
}

// forEachSuccessor runs a test for each revocation, with a successor of the same name and of another.
func forEachSuccessor(t *testing.T, test func(t *testing.T, n *Node, revoke func(), successor string)) {
	for name, revoke := range revocations {
		for _, successor := range []string{"ann", "bob"} {
			t.Run(name+", then "+successor, func(t *testing.T) {
				withMQTT(t, nil, func(t *testing.T, n *Node) {
					allowReading(t, n, "ann", ".*")
					test(t, n, func() { revoke(t, n) }, successor)
				})
			})
		}
	}
}

// allowReading creates or changes a user, who may then read the given names.
func allowReading(t *testing.T, n *Node, user, read string) {
	nodetest.Request(t, n, "guest:guest", "PUT", "/api/users/"+user, `{"password":"secret","tags":"policymaker"}`)
	nodetest.Request(t, n, "guest:guest", "PUT", "/api/permissions/%2F/"+user, `{"configure":".*","write":".*","read":"`+read+`"}`)
}

func waitingIn(t *testing.T, n *Node, queue string) int {
	conn := nodetest.Dial(t, n)
	defer conn.Close()
	ch, err := conn.Channel()
	succeed(t, err)
	q, _ := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	return q.Messages
}

func TestADevicesMessagesOutliveItsUsersAccess(t *testing.T) {
	forEachSuccessor(t, func(t *testing.T, n *Node, revoke func(), successor string) {
		watcher := openMQTT(t, n, mqtttest.Options{}).Subscribe("wills", 0).Want("SUBACK 00")
		will := &mqtttest.Message{Topic: "wills", Payload: "forbidden", Properties: mqtttest.Number(0x18, 30)}
		device := mqtttest.Options{ID: "device", User: "ann", Password: "secret", Persistent: true, Will: will}
		succeed(t, openMQTT(t, n, device).Subscribe("t", 1).Want("SUBACK 01").Conn.Close())
		settle()
		publishAll(t, n, mqtttest.Message{Topic: "t", Payload: "waits", QoS: 1})
		revoke()
		time.Sleep(time.Minute)
		publishAll(t, n, mqtttest.Message{Topic: "wills", Payload: "first"})
		if got := watcher.Next(); !strings.Contains(got, "first") {
			t.Errorf("the will was not cancelled: %s", got)
		}
		device.User = successor
		device.Will = nil
		allowReading(t, n, successor, "nothing")
		if got := mqtttest.Dial(t, n, device).Next(); strings.HasSuffix(got, " 00") {
			t.Errorf("a user without the permission got %s", got)
		}
		allowReading(t, n, successor, ".*")
		if got := mqtttest.Dial(t, n, device).Want("CONNACK present 00").Next(); !strings.Contains(got, "waits") {
			t.Errorf("the successor got %s", got)
		}
	})
}

func sessionOfUser(t *testing.T, n *Node, user string) sessionClient {
	c := sessionClient{socket: socketTo(t, n)}
	var err error
	c.conn, err = amqp091.Open(c.socket, amqp091.Config{
		SASL: []amqp091.Authentication{&amqp091.PlainAuth{Username: user, Password: "secret"}}, Vhost: "/", Locale: "en_US",
		Properties: amqp091.Table{"x-session-id": "app", "x-session-expiry": 3600},
	})
	succeed(t, err)
	c.Channel, err = c.conn.Channel()
	succeed(t, err)
	return c
}

func TestARevokedSessionKeepsItsOwnQueueAndReturnsOtherDeliveries(t *testing.T) {
	for _, connected := range []bool{true, false} {
		forEachSuccessor(t, func(t *testing.T, n *Node, revoke func(), successor string) {
			nodetest.Call(t, n, "PUT", "/api/queues/%2F/jobs", `{"durable":true}`, 201)
			c := sessionOfUser(t, n, "ann")
			_, err := c.QueueDeclare("own", false, false, true, false, nil)
			succeed(t, err)
			succeed(t, c.Publish("", "own", false, false, amqp091.Publishing{Body: []byte("waits")}))
			succeed(t, c.Publish("", "jobs", false, false, amqp091.Publishing{}))
			jobs, err := c.Consume("jobs", "", false, true, false, false, nil)
			succeed(t, err)
			<-jobs
			if !connected {
				succeed(t, c.socket.Close())
			}
			revoke()
			time.Sleep(10 * time.Second)
			other, err := nodetest.Dial(t, n).Channel()
			succeed(t, err)
			jobs, err = other.Consume("jobs", "", false, false, false, false, nil)
			succeed(t, err)
			<-jobs

			allowReading(t, n, "stranger", "jobs")
			if _, _, err := sessionOfUser(t, n, "stranger").Get("own", true); err == nil {
				t.Error("a user without the permission has read the queue")
			}
			allowReading(t, n, successor, ".*")
			if d, _, err := sessionOfUser(t, n, successor).Get("own", true); string(d.Body) != "waits" {
				t.Errorf("the successor got %q, %v", d.Body, err)
			}
		})
	}
}

func TestALostReadPermissionDeletesOnlyAnEmptyAutoDeleteQueue(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		allowReading(t, n, "ann", ".*")
		conn, err := nodetest.DialAs(n, "ann", "secret")
		succeed(t, err)
		c, err := conn.Channel()
		succeed(t, err)
		for _, queue := range []string{"empty", "used"} {
			_, err := c.QueueDeclare(queue, false, true, false, false, nil)
			succeed(t, err)
			_, err = c.Consume(queue, "", false, false, false, false, nil)
			succeed(t, err)
		}
		succeed(t, c.Publish("", "used", false, false, amqp091.Publishing{}))
		settle()
		allowReading(t, n, "ann", "nothing")
		time.Sleep(time.Minute)
		nodetest.Call(t, n, "GET", "/api/queues/%2F/empty", "", 404)
		if got := waitingIn(t, n, "used"); got != 1 {
			t.Errorf("the queue has %d messages", got)
		}
	})
}

func TestASessionChangesItsUserOnlyIfThatMayNoLongerReadItsQueue(t *testing.T) {
	withMQTT(t, nil, func(t *testing.T, n *Node) {
		allowReading(t, n, "ann", ".*")
		allowReading(t, n, "bob", ".*")
		device := mqtttest.Options{ID: "device", User: "ann", Password: "secret", Persistent: true}
		succeed(t, openMQTT(t, n, device).Subscribe("t", 1).Want("SUBACK 01").Close())
		settle()
		device.User = "bob"
		mqtttest.Dial(t, n, device).Want("CONNACK 85")
		allowReading(t, n, "ann", "nothing")
		mqtttest.Dial(t, n, device).Want("CONNACK present 00")
	})
}

func TestAShovelKeepsItsQueueAndItsRightsWhenItsOwnerChanges(t *testing.T) {
	const path = "/api/parameters/shovel/%2F/s"
	value := func(delay int) string {
		const ends = `"src-uri":"amqp://","src-exchange":"amq.direct","src-exchange-key":"k","dest-uri":"amqp://","dest-queue":"out"`
		return fmt.Sprintf(`{"value":{%s,"reconnect-delay":%d}}`, ends, delay)
	}
	for name, change := range map[string]func(*testing.T, *Node){
		"deleted": revocations["deleted"],
		"deleted and created again": func(t *testing.T, n *Node) {
			revocations["deleted"](t, n)
			time.Sleep(10 * time.Second)
			allowReading(t, n, "ann", "^amq")
		},
		"changed by another user": func(t *testing.T, n *Node) { nodetest.Call(t, n, "PUT", path, value(2), 204) },
	} {
		withMQTT(t, nil, func(t *testing.T, n *Node) {
			allowReading(t, n, "ann", "^amq")
			const full = `{"pattern":"^out$","definition":{"max-length":2,"overflow":"reject-publish"}}`
			nodetest.Call(t, n, "PUT", "/api/policies/%2F/full", full, 201)
			nodetest.Send(t, nodetest.Dial(t, n), "secrets", "not for ann")
			putAs(t, n, "ann", path, value(1))
			putAs(t, n, "ann", path+"2", `{"value":{"src-uri":"amqp://","src-queue":"secrets","dest-uri":"amqp://","dest-queue":"out"}}`)
			time.Sleep(10 * time.Second)
			ch, err := nodetest.Dial(t, n).Channel()
			succeed(t, err)
			for i := range 10 {
				if i == 5 {
					time.Sleep(time.Second)
					change(t, n)
				}
				succeed(t, ch.Publish("amq.direct", "k", false, false, amqp091.Publishing{}))
			}
			nodetest.Call(t, n, "DELETE", "/api/policies/%2F/full", "", 204)
			time.Sleep(2 * time.Minute)
			if got := waitingIn(t, n, "out"); got != 10 {
				t.Errorf("%s: %d of 10 messages have arrived", name, got)
			}
			if _, users := nodetest.Ask(t, n, "/api/definitions"); strings.Contains(users, "(deleted)") {
				t.Errorf("%s: the definitions show the stand-in: %s", name, users)
			}
		})
	}
}
