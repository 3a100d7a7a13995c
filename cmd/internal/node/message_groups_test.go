package node

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/stomptest"
)

// groupClients has a connection of each protocol to one node.
type groupClients struct {
	t       *testing.T
	n       *Node
	channel *amqp.Channel
	session *amqp10.Session
}

func withGroupClients(t *testing.T, test func(c *groupClients)) {
	simulate(t, func(t *testing.T) {
		s := settings(t, 1)
		s.MQTT = "127.0.0.1:0"
		s.STOMP = "127.0.0.1:0"
		test(groupClientsOf(t, serving(t, s)))
	})
}

func groupClientsOf(t *testing.T, n *Node) *groupClients {
	conn, err := dial10(t.Context(), n, "/")
	succeed(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	c := &groupClients{t: t, n: n, channel: channelOf(t, dial(t, n))}
	c.session, err = conn.NewSession(t.Context(), nil)
	succeed(t, err)
	succeed(t, c.channel.Confirm(false))
	return c
}

func (c *groupClients) stomp() *stomptest.Client {
	client := stomptest.On(connectTo(c.t, c.n, "stomp"))
	_, err := client.Connect("login:guest", "passcode:guest")
	succeed(c.t, err)
	return client
}

func (c *groupClients) declare(queue, source string) {
	_, err := c.channel.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-message-group-key": source})
	succeed(c.t, err)
}

func (c *groupClients) publish(exchange, key string, m amqp.Publishing) {
	confirm, err := c.channel.PublishWithDeferredConfirm(exchange, key, false, false, m)
	succeed(c.t, err)
	mustConfirm(c.t, confirm)
}

// fill publishes messages to a queue. The header k of each has the first letter of its body.
func (c *groupClients) fill(queue, bodies string) {
	for body := range strings.FieldsSeq(bodies) {
		c.publish("", queue, amqp.Publishing{Headers: amqp.Table{"k": body[:1]}, Body: []byte(body), MessageId: body})
	}
}

// messageGroupsAt returns the listing of a queue's message groups.
func messageGroupsAt(t *testing.T, n *Node, queue string) (x api.MessageGroups) {
	t.Helper()
	status, text := nodetest.Ask(t, n, "/api/queues/%2F/"+queue+"/message-groups")
	if status != 200 || json.Unmarshal([]byte(text), &x) != nil {
		t.Fatalf("the message groups of %s at %s: %d %s", queue, n.Name(), status, text)
	}
	return x
}

// wantGroups checks the largest groups of a queue. want has the words KEY=READY, sorted.
func (c *groupClients) wantGroups(queue, want string) {
	c.t.Helper()
	var got []string
	for _, x := range messageGroupsAt(c.t, c.n, queue).Largest {
		got = append(got, fmt.Sprint(x.Key, "=", x.Ready))
	}
	slices.Sort(got)
	if strings.Join(got, " ") != want {
		c.t.Errorf("the queue %s has the groups %q, want %q", queue, got, want)
	}
}

// keyedPublisher publishes to amq.topic with one kind of key. Keys are numbers, so that every type can hold them.
type keyedPublisher struct {
	name, source string
	prefix       string // precedes the number in the key
	publish      func(key int, body string)
}

func (c *groupClients) keyedPublishers() []keyedPublisher {
	t, text := c.t, strconv.Itoa
	type send = func(int, string)
	over091 := func(set func(*amqp.Publishing, int)) send {
		return func(key int, body string) {
			m := amqp.Publishing{Body: []byte(body)}
			set(&m, key)
			c.publish("amq.topic", "any", m)
		}
	}
	sender, err := c.session.NewSender(t.Context(), "", nil)
	succeed(t, err)
	over10 := func(set func(*amqp10.Message, int)) send {
		return func(key int, body string) {
			m := amqp10.NewMessage([]byte(body))
			m.Properties = &amqp10.MessageProperties{To: new("/exchanges/amq.topic/any")}
			set(m, key)
			succeed(t, sender.Send(t.Context(), m, nil))
		}
	}
	property := func(value func(int) any) send {
		return over10(func(m *amqp10.Message, key int) { m.ApplicationProperties = map[string]any{"k": value(key)} })
	}
	groupID := func(prefix string) send {
		return over10(func(m *amqp10.Message, key int) { m.Properties.GroupID = new(prefix + text(key)) })
	}
	stomp, mqtt := c.stomp(), openMQTT(t, c.n, mqtttest.Options{})
	header := func(name string) send {
		return func(key int, body string) {
			succeed(t, stomp.Do(stomptest.Send("/topic/any", body, name+":"+text(key))))
		}
	}
	overMQTT := func(topic, properties, body string) {
		mqtt.Publish(mqtttest.Message{Topic: topic, Payload: body, Properties: properties, QoS: 1})
		mqtt.Want("PUBACK #1")
	}
	long := strings.Repeat("x", 255)
	return []keyedPublisher{
		{"0-9-1", "routing-key", "", func(key int, body string) { c.publish("amq.topic", text(key), amqp.Publishing{Body: []byte(body)}) }},
		{"0-9-1 text", "header:k", "", over091(func(m *amqp.Publishing, key int) { m.Headers = amqp.Table{"k": text(key)} })},
		{"0-9-1 integer", "header:k", "", over091(func(m *amqp.Publishing, key int) { m.Headers = amqp.Table{"k": int16(key)} })},
		{"0-9-1 app-id", "group-id", "", over091(func(m *amqp.Publishing, key int) { m.AppId = text(key) })},
		{"0-9-1 header", "group-id", "", over091(func(m *amqp.Publishing, key int) { m.Headers = amqp.Table{"JMSXGroupID": text(key)} })},
		{"1.0", "routing-key", "", over10(func(m *amqp10.Message, key int) { *m.Properties.To = "/exchanges/amq.topic/" + text(key) })},
		{"1.0 string", "header:k", "", property(func(key int) any { return text(key) })},
		{"1.0 symbol", "header:k", "", property(func(key int) any { return amqp10.Symbol(text(key)) })},
		{"1.0 binary", "header:k", "", property(func(key int) any { return []byte(text(key)) })},
		{"1.0 int", "header:k", "", property(func(key int) any { return int32(key) })},
		{"1.0 ulong", "header:k", "", property(func(key int) any { return uint64(key) })},
		{"1.0 uuid", "header:k", "00000000-0000-0000-0000-00000000000", property(func(key int) any { return amqp10.UUID{15: byte(key)} })},
		{"1.0", "group-id", "", groupID("")},
		{"1.0 long", "group-id", long, groupID(long)},
		{"STOMP", "routing-key", "", func(key int, body string) { succeed(t, stomp.Do(stomptest.Send("/topic/"+text(key), body))) }},
		{"STOMP", "header:k", "", header("k")},
		{"STOMP", "group-id", "", header("JMSXGroupID")},
		{"MQTT", "routing-key", "devices.", func(key int, body string) { overMQTT("devices/"+text(key), "", body) }},
		{"MQTT", "header:k", "", func(key int, body string) { overMQTT("any", mqtttest.User("k", text(key)), body) }},
	}
}

// groupDelivery is a message that a consumer of any protocol has received.
type groupDelivery struct {
	body        string
	acknowledge func() error
}

// groupConsumers start a consumer of the queue q, and return the function that waits for its next message.
// That function fails once the queue is deleted.
var groupConsumers = map[string]func(c *groupClients) (next func() (groupDelivery, bool)){
	"0-9-1": func(c *groupClients) func() (groupDelivery, bool) {
		deliveries, err := c.channel.Consume("q", "", false, false, false, false, nil)
		succeed(c.t, err)
		return func() (groupDelivery, bool) {
			d, ok := <-deliveries
			return groupDelivery{string(d.Body), func() error { return d.Ack(false) }}, ok
		}
	},
	"1.0": func(c *groupClients) func() (groupDelivery, bool) {
		r, err := c.session.NewReceiver(c.t.Context(), "q", &amqp10.ReceiverOptions{Credit: 10})
		succeed(c.t, err)
		return func() (groupDelivery, bool) {
			m, err := r.Receive(c.t.Context(), nil)
			if err != nil {
				return groupDelivery{}, false
			}
			return groupDelivery{string(m.GetData()), func() error { return r.AcceptMessage(c.t.Context(), m) }}, true
		}
	},
	"STOMP": func(c *groupClients) func() (groupDelivery, bool) {
		client := c.stomp()
		succeed(c.t, client.Do(stomptest.New("SUBSCRIBE", "destination:/queue/q", "id:1", "ack:client-individual")))
		return func() (groupDelivery, bool) {
			f, err := client.Message()
			return groupDelivery{f.Body, func() error { return client.Post(stomptest.New("ACK", "id:"+f.Headers["ack"])) }}, err == nil
		}
	},
}

func TestMessageGroupsKeepTheirOrderBetweenAllProtocols(t *testing.T) {
	withGroupClients(t, func(c *groupClients) {
		for _, p := range c.keyedPublishers() {
			for _, protocol := range slices.Sorted(maps.Keys(groupConsumers)) {
				c.checkPairing(p, protocol)
			}
		}
	})
}

func (c *groupClients) checkPairing(p keyedPublisher, protocol string) {
	t := c.t
	c.declare("q", p.source)
	succeed(t, c.channel.QueueBind("q", "#", "amq.topic", false, nil))
	p.publish(1, "a1")
	p.publish(1, "a2")
	p.publish(2, "b1")
	c.wantGroups("q", fmt.Sprintf("%[1]s1=2 %[1]s2=1", p.prefix))

	received := make(chan groupDelivery, 3)
	for range 2 {
		next := groupConsumers[protocol](c)
		go func() {
			for d, ok := next(); ok; d, ok = next() {
				received <- d
			}
		}()
	}
	want := func(bodies ...string) (list []groupDelivery) {
		time.Sleep(50 * time.Millisecond)
		for len(received) > 0 {
			list = append(list, <-received)
		}
		if !slices.EqualFunc(list, bodies, func(d groupDelivery, body string) bool { return d.body == body }) {
			t.Fatalf("%s by %s, to %s: the consumers have received %v, want %q", p.source, p.name, protocol, list, bodies)
		}
		return list
	}
	succeed(t, want("a1", "b1")[0].acknowledge())
	want("a2")
	_, err := c.channel.QueueDelete("q", false, false, false)
	succeed(t, err)
}

func TestEveryEntranceDeclaresAQueueWithMessageGroups(t *testing.T) {
	withGroupClients(t, func(c *groupClients) {
		t, ctx := c.t, c.t.Context()
		arguments := map[string]any{"x-message-group-key": "group-id", "x-message-group-in-flight": 3, "x-queue-type": "quorum"}
		const asJSON = `{"x-message-group-key":"group-id","x-message-group-in-flight":3,"x-queue-type":"quorum"}`
		headers := []string{"x-message-group-key:group-id", "x-message-group-in-flight:3", "x-queue-type:quorum"}

		_, err := c.channel.QueueDeclare("091", true, false, false, false, arguments)
		succeed(t, err)
		succeed(t, c.stomp().Do(stomptest.Send("/queue/send", "m", headers...)))
		succeed(t, c.stomp().Do(stomptest.New("SUBSCRIBE", append(headers, "destination:/queue/subscribe", "id:1", "ack:client")...)))
		nodetest.Call(t, c.n, "PUT", "/api/queues/%2F/http", `{"arguments":`+asJSON+`}`, 201)
		nodetest.Call(t, c.n, "POST", "/api/definitions/%2F", `{"queues":[{"name":"imported","durable":true,"arguments":`+asJSON+`}]}`, 204)

		settled := amqp10.SenderSettleModeSettled
		requests, err := c.session.NewSender(ctx, "/management", &amqp10.SenderOptions{Name: "pair", SettlementMode: &settled})
		succeed(t, err)
		paired := &amqp10.ReceiverOptions{Name: "pair", RequestedSenderSettleMode: &settled}
		responses, err := c.session.NewReceiver(ctx, "/management", paired)
		succeed(t, err)
		request := &amqp10.MessageProperties{MessageID: "id", To: new("/queues/10"), Subject: new("PUT")}
		succeed(t, requests.Send(ctx, &amqp10.Message{Value: map[string]any{"arguments": arguments}, Properties: request}, nil))
		_, err = responses.Receive(ctx, nil)
		succeed(t, err)

		_, exported := nodetest.Ask(t, c.n, "/api/definitions/%2F")
		for _, queue := range []string{"091", "10", "send", "subscribe", "http", "imported"} {
			// Clients that name no arguments use the queue as it is.
			succeed(t, c.stomp().Do(stomptest.Send("/queue/"+queue, "m")))
			sender, err := c.session.NewSender(ctx, "/queue/"+queue, nil)
			succeed(t, err)
			succeed(t, sender.Send(ctx, amqp10.NewMessage(nil), nil))
			declared := messageGroupsAt(t, c.n, queue)

			nodetest.Call(t, c.n, "DELETE", "/api/queues/%2F/"+queue, "", 204)
			nodetest.Call(t, c.n, "POST", "/api/definitions/%2F", exported, 204)
			for _, x := range []api.MessageGroups{declared, messageGroupsAt(t, c.n, queue)} {
				if x.KeySource != "group-id" || x.InFlightLimit != 3 {
					t.Errorf("the queue %s has %+v", queue, x)
				}
			}
		}
		other := stomptest.Send("/queue/http", "m", "x-message-group-key:routing-key")
		wantError(t, c.stomp().Do(other), "inequivalent arg 'x-message-group-key'")
	})
}

func TestMessagesBehindTheirGroupAreBrowsedButNeitherDrainedNorGot(t *testing.T) {
	withGroupClients(t, func(c *groupClients) {
		t, ctx := c.t, c.t.Context()
		c.declare("q", "header:k")
		c.fill("q", "a1 a2 a3")
		first, _, err := c.channel.Get("q", false)
		succeed(t, err)

		r, err := c.session.NewReceiver(ctx, "q", &amqp10.ReceiverOptions{Credit: -1})
		succeed(t, err)
		drain := func() (bodies string) {
			succeed(t, r.IssueCredit(5))
			time.Sleep(time.Millisecond) // the library would otherwise send only the drain, which has no credit
			succeed(t, r.DrainCredit(ctx, nil))
			for m := r.Prefetched(); m != nil; m = r.Prefetched() {
				bodies += string(m.GetData())
			}
			return bodies
		}
		other := channelOf(t, dial(t, c.n)) // its gets may be answered early
		if d, ok, err := other.Get("q", false); ok || err != nil {
			t.Errorf("a get returns %q, %v", d.Body, err)
		}
		if got := drain(); got != "" {
			t.Errorf("a drain returns %q", got)
		}
		browser, err := c.session.NewReceiver(ctx, "q", &amqp10.ReceiverOptions{SourceDistributionMode: "copy"})
		succeed(t, err)
		if m, err := browser.Receive(ctx, nil); err != nil || string(m.GetData()) != "a2" {
			t.Errorf("the browser gets %v, %v", m, err)
		}
		nodetest.Talk(t, c.n, []nodetest.Exchange{
			{"GET", "/api/queues/%2F/q/messages", "", 200, `"payload":"a3"`},
			{"GET", historyPath + "?id=a3", "", 200, "waits behind its group, which has 2 ready and 1 unacknowledged"},
		})

		succeed(t, first.Ack(false))
		c.fill("q", "a4") // its confirm follows the acknowledgement
		if d, _, err := other.Get("q", true); string(d.Body) != "a2" {
			t.Errorf("after the acknowledgement a get returns %q, %v", d.Body, err)
		}
		if got := drain(); got != "a3" {
			t.Errorf("after the acknowledgement a drain returns %q", got)
		}
	})
}

func TestEveryProtocolRefusesAConsumerWithoutAcknowledgementsBesideAnother(t *testing.T) {
	withGroupClients(t, func(c *groupClients) {
		t := c.t
		c.declare("q", "group-id")
		_, err := c.channel.Consume("q", "", false, false, false, false, nil)
		succeed(t, err)
		const why = "a consumer without acknowledgements must be its only one"
		wantError(t, errorOf(channelOf(t, dial(t, c.n)).Consume("q", "", true, false, false, false, nil)), why)
		wantError(t, c.stomp().Do(stomptest.New("SUBSCRIBE", "destination:/queue/q", "id:1")), why)
		settled := &amqp10.ReceiverOptions{RequestedSenderSettleMode: amqp10.SenderSettleModeSettled.Ptr()}
		wantError(t, errorOf(c.session.NewReceiver(t.Context(), "q", settled)), why)
	})
}
