package amqp_test

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// connectAs opens a connection with a container-id, and a session.
func connectAs(t *testing.T, address, container string) *raw10 {
	t.Helper()
	open := opened()
	open.ContainerID = container
	return connectRaw10(t, address, open).begin()
}

// durableTopic returns the source of a durable subscriber of Qpid JMS.
func durableTopic(topic string) *wire.Source {
	return &wire.Source{
		Address:          address10(topic),
		Capabilities:     []amqp10.Symbol{"topic"},
		Durable:          2,
		ExpiryPolicy:     "never",
		DistributionMode: "copy",
	}
}

// receivesFrom attaches a receiving link, and returns the source in the broker's reply.
func (c *raw10) receivesFrom(handle uint32, name string, source *wire.Source) *wire.Source {
	c.t.Helper()
	c.send(0, &wire.Attach{Name: name, Handle: handle, Receiver: true, Source: terminus(source), Target: terminus(&wire.Target{})})
	a := expect[wire.Attach](c)
	if a.Source == nil {
		c.t.Fatalf("refused: %+v", errorIn(c.t, expect[wire.Detach](c).Error))
	}
	var effective wire.Source
	if err := wire.Decode(a.Source, &effective); err != nil {
		c.t.Fatal(err)
	}
	return &effective
}

// detaches ends a link and returns the broker's answer.
func (c *raw10) detaches(handle uint32, closed bool) *wire.Detach {
	c.t.Helper()
	c.send(0, &wire.Detach{Handle: handle, Closed: closed})
	return expect[wire.Detach](c)
}

// drains grants a new link credit, drains it and returns the bodies that came.
func (c *raw10) drains(handle uint32) string {
	c.t.Helper()
	return c.drainsFrom(handle, 0, 1000)
}

func (c *raw10) drainsFrom(handle, count, credit uint32) string {
	c.t.Helper()
	c.credit(handle, count, credit, func(f *wire.Flow) { f.Drain, f.IncomingWindow = true, 1<<20 })
	var bodies []string
	for {
		_, code, list, payload := c.next()
		var flow wire.Flow
		if code == wire.CodeFlow && wire.DecodeList(list, &flow) == nil {
			if !flow.Drain || flow.LinkCredit.Value != 0 || flow.DeliveryCount.Value != count+credit {
				c.t.Errorf("the drain ends with %+v", flow)
			}
			return strings.Join(bodies, " ")
		}
		var h amqp10.Head
		if code != wire.CodeTransfer || amqp10.ParseHead(payload, &h) != nil {
			c.t.Fatalf("%v came during a drain: %q", code, list)
		}
		body, _ := amqp10.Data(payload[h.Body:])
		bodies = append(bodies, string(body))
	}
}

// sendsTo publishes over a connection of its own and waits until all messages are accepted.
func sendsTo(t *testing.T, address, target string, bodies ...string) {
	t.Helper()
	c := connectAs(t, address, "publisher")
	c.publishes(0, target, 0)
	for i, body := range bodies {
		c.message(0, uint32(i), body)
	}
	c.accepted(0, uint32(len(bodies)-1))
}

func (m *memory) queueNames() (names []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, q := range m.machine.Queues("/", &core.Place{}, 1000) {
		names = append(names, q.Name)
	}
	return names
}

func TestEverySubscriptionGetsAValidQueueOfItsOwn(t *testing.T) {
	_, m, address := serve(t, nil)
	long := strings.Repeat("é", 150)
	subscriptions := [][2]string{{"c", long + "1"}, {"c", long + "2"}, {long, "s"}, {"c", "line\nend"}, {"a.b", "c"}, {"a", "b.c"}}
	for i, s := range subscriptions {
		c := connectAs(t, address, s[0])
		c.receivesFrom(0, s[1], durableTopic(string(rune('a'+i))))
		c.detaches(0, false)
		sendsTo(t, address, "/topic/"+string(rune('a'+i)), s[1])
	}
	for _, name := range m.queueNames() {
		if len(name) > 255 || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) ||
			!strings.HasPrefix(name, "subscription.") {
			t.Errorf("a queue is named %q (%d bytes)", name, len(name))
		}
	}
	for i, s := range subscriptions {
		c := connectAs(t, address, s[0])
		c.receivesFrom(0, s[1], durableTopic(string(rune('a'+i))))
		if got := c.drains(0); got != s[1] {
			t.Errorf("subscription %q holds %q", s, got)
		}
		c.detaches(0, true)
	}
	if names := m.queueNames(); len(names) != 0 {
		t.Errorf("after unsubscribing these remain: %q", names)
	}
}

func TestASubscriptionOfAnEarlierReleaseKeepsItsLongQueue(t *testing.T) {
	_, m, address := serve(t, nil)
	name := strings.Repeat("n", 260)
	queue := "subscription.raw." + name
	ref := entry.Ref{Session: 1, Epoch: 1, Channel: 1}
	connectAs(t, address, "owner of session 1")
	for _, cmd := range []entry.Command{ // the commands as the earlier release wrote them
		&entry.ChannelOpen{Ref: ref}, &entry.QueueDeclare{Ref: ref, Name: queue, Durable: true},
		&entry.QueueBind{Binding: entry.Binding{Ref: ref, Destination: queue, Source: "amq.topic", Key: "news"}},
	} {
		if err := m.Submit(entry.Append(nil, cmd), 1); err != nil {
			t.Fatal(err)
		}
	}
	sendsTo(t, address, "/topic/news", "kept")
	c := connectAs(t, address, "raw")
	c.receivesFrom(0, name, durableTopic("news"))
	if got, names := c.drains(0), m.queueNames(); got != "kept" || len(names) != 1 {
		t.Errorf("the subscriber gets %q, and the queues are %q", got, names)
	}
	c.detaches(0, false)
	c.receivesFrom(0, name, durableTopic("sport"))
	if names := m.queueNames(); len(names) != 1 || len(names[0]) > 255 {
		t.Errorf("after a change of topic the queues are %q", names)
	}
	c.detaches(0, true)
	if len(m.queueNames()) != 0 {
		t.Error("unsubscribing leaves the queue")
	}
}

func TestOnlyASuccessfulChangeOfTopicEmptiesASubscription(t *testing.T) {
	_, _, address := serve(t, nil)
	c := connectAs(t, address, "app")
	c.receivesFrom(0, "s", durableTopic("/topic/news"))
	c.detaches(0, false)
	sendsTo(t, address, "/topic/news", "kept")

	missing := durableTopic("/exchange/missing/news")
	c.send(0, &wire.Attach{Name: "s", Handle: 1, Receiver: true, Source: terminus(missing), Target: terminus(&wire.Target{})})
	if a := expect[wire.Attach](c); a.Source != nil {
		t.Fatal("a missing exchange is accepted")
	}
	operator := channel(t, dial(t, address))
	if err := operator.QueueBind("subscription.app.s", "sport", "amq.topic", false, nil); err != nil {
		t.Fatal(err)
	}
	if err := operator.QueueUnbind("subscription.app.s", "news", "amq.topic", nil); err != nil {
		t.Fatal(err)
	}
	c = connectAs(t, address, "app")
	c.receivesFrom(0, "s", durableTopic("/topic/news"))
	if got := c.drains(0); got != "kept" {
		t.Errorf("the subscription holds %q", got)
	}
}
