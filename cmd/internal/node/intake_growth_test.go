package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/internal/stomptest"
)

// addition creates an object with a name as the user ann, or uses the object if it exists. It
// returns the refusal, and leaves no connection open.
type addition func(t *testing.T, n *Node, name string) error

func additions() map[string]addition {
	will := &mqtttest.Message{Topic: "wills", Payload: "offline"}
	return map[string]addition{
		"AMQP 0-9-1 queue": addOver091(func(ch *amqp.Channel, name string) error {
			_, err := ch.QueueDeclare(name, true, false, false, false, nil)
			return err
		}),
		"AMQP 0-9-1 exchange": addOver091(func(ch *amqp.Channel, name string) error {
			return ch.ExchangeDeclare(name, "direct", true, false, false, false, nil)
		}),
		"AMQP 0-9-1 queue binding": addOver091(func(ch *amqp.Channel, name string) error {
			return ch.QueueBind("q", "", "amq.headers", false, amqp.Table{"name": name})
		}),
		"AMQP 0-9-1 exchange binding": addOver091(func(ch *amqp.Channel, name string) error {
			return ch.ExchangeBind("amq.fanout", name, "amq.direct", false, nil)
		}),
		"AMQP 1.0 session": addSessionOver10,
		"STOMP session": func(t *testing.T, n *Node, name string) error {
			return addOverSTOMP(t, n, stomptest.New("BEGIN", "transaction:t"), "x-session-id:"+name, "x-session-expiry:3600")
		},
		"STOMP queue": func(t *testing.T, n *Node, name string) error {
			return addOverSTOMP(t, n, stomptest.New("SUBSCRIBE", "id:1", "destination:/queue/"+name))
		},
		"STOMP durable subscription": func(t *testing.T, n *Node, name string) error {
			return addOverSTOMP(t, n, stomptest.New("SUBSCRIBE", "id:"+name, "destination:/topic/t", "durable:true", "auto-delete:false"))
		},
		"MQTT session": func(t *testing.T, n *Node, name string) error {
			return addOverMQTT(t, n, mqtttest.Options{ID: name, Persistent: true}, "")
		},
		"MQTT session with a will": func(t *testing.T, n *Node, name string) error {
			return addOverMQTT(t, n, mqtttest.Options{ID: name, Persistent: true, Will: will}, "")
		},
		"MQTT subscription": func(t *testing.T, n *Node, name string) error {
			return addOverMQTT(t, n, mqtttest.Options{ID: "subscriber", Persistent: true}, name+"/#")
		},
		"MQTT shared subscription": func(t *testing.T, n *Node, name string) error {
			return addOverMQTT(t, n, mqtttest.Options{ID: "subscriber", Persistent: true}, "$share/"+name+"/t")
		},
		"HTTP queue": func(t *testing.T, n *Node, name string) error {
			status, text := nodetest.Request(t, n, "ann:secret", "PUT", "/api/queues/%2F/"+name, `{"durable":true}`)
			if status >= 300 {
				return errors.New(text)
			}
			return nil
		},
	}
}

func addOver091(add func(ch *amqp.Channel, name string) error) addition {
	return func(t *testing.T, n *Node, name string) error {
		conn, ch := nodetest.ChannelAs(t, n, "ann")
		defer conn.Close()
		return add(ch, name)
	}
}

func addSessionOver10(t *testing.T, n *Node, name string) error {
	conn, err := amqp10.NewConn(t.Context(), connectTo(t, n, "amqp"), &amqp10.ConnOptions{
		SASLType:   amqp10.SASLTypePlain("ann", "secret"),
		Properties: map[string]any{"x-session-id": name, "x-session-expiry": "3600", "x-session-on-close": "keep"},
	})
	if err != nil {
		return err
	}
	_, err = conn.NewSession(t.Context(), nil)
	return errors.Join(err, conn.Close())
}

func addOverSTOMP(t *testing.T, n *Node, f stomptest.Frame, headers ...string) error {
	c := stomptest.On(connectTo(t, n, "stomp"))
	defer c.Close()
	_, err := c.Connect(append(headers, "login:ann", "passcode:secret")...)
	if err != nil {
		return err
	}
	return c.Do(f)
}

// addOverMQTT connects, subscribes unless filter is empty, and drops the connection.
func addOverMQTT(t *testing.T, n *Node, o mqtttest.Options, filter string) error {
	o.User = "ann"
	c := mqtttest.Dial(t, n, o)
	defer settle()
	defer c.Close()
	reply := c.Next()
	if filter != "" && strings.HasSuffix(reply, " 00") {
		reply = c.Subscribe(filter, 1).Next()
	}
	if strings.HasSuffix(reply, " 00") || reply == "SUBACK 01" {
		return nil
	}
	return errors.New(reply + " " + c.Properties)
}

// settle lets the node process the end of a connection.
func settle() { time.Sleep(50 * time.Millisecond) }

// withAlarms runs a test on a node that has the users ann and bob, and a queue "q" that gets all
// wills. setAlarm returns once the alarm has begun or ended.
func withAlarms(t *testing.T, test func(t *testing.T, n *Node, setAlarm func(on bool))) {
	nodetest.Simulate(t, func(t *testing.T) {
		c := nodetest.Settings(t, 1)
		c.MQTT = "127.0.0.1:0"
		c.STOMP = "127.0.0.1:0"
		n, gauge := startGauged(t, c)
		nodetest.Ready(t, n)
		for _, user := range []string{"ann", "bob"} {
			nodetest.Call(t, n, "PUT", "/api/users/"+user, `{"password":"secret","tags":"management"}`, 201)
			nodetest.Permit(t, n, user, ".*", ".*", ".*", 201)
		}
		nodetest.Call(t, n, "PUT", "/api/queues/%2F/q", `{"durable":true}`, 201)
		nodetest.Call(t, n, "POST", "/api/bindings/%2F/e/amq.topic/q/q", `{"routing_key":"wills"}`, 201)
		test(t, n, func(on bool) {
			gauge.now.Store(&well)
			if on {
				gauge.now.Store(&lowOnDisk)
			}
			nodetest.Eventually(t, "the alarm changes", func() bool { return (blocked(n) != "") == on })
		})
	})
}

// exhaustAllowance binds with ever smaller arguments, until a user can add nothing. It returns the
// bytes of the arguments that were accepted.
func exhaustAllowance(t *testing.T, n *Node, user string) (accepted int) {
	conn, ch := nodetest.ChannelAs(t, n, user)
	defer conn.Close()
	for size := 64 << 10; size > 0 && accepted < 8<<20; {
		err := ch.QueueBind("q", fmt.Sprint(user, accepted), "amq.direct", false, amqp.Table{"": strings.Repeat("x", size-1)})
		if err == nil {
			accepted += size
			continue
		}
		size /= 16
		ch, err = conn.Channel()
		wantSuccess(t, err)
	}
	for i := range 2 { // an object without arguments may still fit
		if ch.QueueBind("q", fmt.Sprint(user, "last", i), "amq.direct", false, nil) != nil {
			return accepted
		}
	}
	t.Fatalf("%s can still bind after %d bytes of arguments", user, accepted)
	return accepted
}

// stateSize describes the number of a vhost's objects and messages.
func stateSize(n *Node) (text string) {
	n.lookups.ReplicaOf("/").State.View(func(m *core.View) {
		queues := coretest.Queues(m, "/")
		messages := 0
		for _, q := range queues {
			messages += int(q.Ready)
		}
		named := slices.DeleteFunc(coretest.Sessions(m, "/"), func(s core.SessionInfo) bool { return s.Key == "" })
		text = fmt.Sprintf("%d queues, %d exchanges, %d bindings, %d named sessions and %d messages",
			len(queues), len(coretest.Exchanges(m, "/")), len(coretest.Bindings(m, "/")), len(named), messages)
	})
	return text
}

func TestNoProtocolAddsToTheStateBeyondTheAllowanceOfAnAlarm(t *testing.T) {
	withAlarms(t, func(t *testing.T, n *Node, setAlarm func(bool)) {
		all := additions()
		addAll := func(name, refusal string) {
			t.Helper()
			for i, kind := range slices.Sorted(maps.Keys(all)) {
				err := all[kind](t, n, fmt.Sprint(name, i))
				if (err == nil) != (refusal == "") || !strings.Contains(fmt.Sprint(err), refusal) {
					t.Errorf("%s %q: got the refusal %v, want %q", kind, name, err, refusal)
				}
			}
			settle()
		}
		addAll("old", "")
		setAlarm(true)
		addAll("allowed", "")
		if accepted := exhaustAllowance(t, n, "ann"); accepted > 4<<20 {
			t.Errorf("one user has added %d bytes of arguments", accepted)
		}
		before := stateSize(n)
		addAll("new", "low on disk")
		if after := stateSize(n); after != before {
			t.Errorf("the state has grown from %s to %s", before, after)
		}
		addAll("old", "")
		if exhaustAllowance(t, n, "bob") == 0 {
			t.Error("one user has used the allowance of another")
		}
		setAlarm(false)
		setAlarm(true)
		addAll("new", "")
	})
}

func TestWillsAreNoWayToPublishDuringAnAlarm(t *testing.T) {
	withAlarms(t, func(t *testing.T, n *Node, setAlarm func(bool)) {
		device := mqtttest.Options{ID: "device", Persistent: true}
		wantSuccess(t, addOverMQTT(t, n, device, "commands"))
		openMQTT(t, n, mqtttest.Options{}).Publish(mqtttest.Message{Topic: "commands", Payload: "waiting", QoS: 1}).Want("PUBACK #1")
		setAlarm(true)
		wantRefusal := func(o mqtttest.Options, text string) {
			t.Helper()
			err := addOverMQTT(t, n, o, "")
			if !strings.Contains(fmt.Sprint(err), text) {
				t.Errorf("client %q: got the refusal %v, want %q", o.ID, err, text)
			}
		}
		wantRefusal(mqtttest.Options{ID: "large", Will: &mqtttest.Message{Topic: "wills", Payload: strings.Repeat("x", 1024)}}, "no will")
		exhaustAllowance(t, n, "ann")
		device.Will = &mqtttest.Message{Topic: "wills", Payload: "offline"}
		wantRefusal(mqtttest.Options{ID: "clean", Will: device.Will}, "no room")

		// A takeover must not turn a session that ends with its connection into one that lasts.
		openMQTT(t, n, mqtttest.Options{ID: "brief", User: "ann"})
		wantRefusal(mqtttest.Options{ID: "brief", Persistent: true}, "no room")

		device.User = "ann"
		c := mqtttest.Dial(t, n, device).Want("CONNACK present 00")
		if delivery := c.Next(); !strings.Contains(delivery, "waiting") {
			t.Errorf("the device gets %s instead of its waiting message", delivery)
		}
		wantSuccess(t, c.Close())
		settle()
		wantRefusal(device, "no room")
		_, ch := nodetest.ChannelAs(t, n, "ann")
		wills, err := ch.QueuePurge("q", false)
		if err != nil || wills != 1 {
			t.Errorf("%d wills were published, want only the device's first (%v)", wills, err)
		}
	})
}
