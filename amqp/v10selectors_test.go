package amqp_test

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// selects10 returns the filter that JMS clients send for a selector.
func selects10(selector any) amqp10.Map {
	return pairs10(amqp10.Symbol("jms-selector"), amqp10.Described{Descriptor: uint64(0x468C00000004), Value: selector})
}

// subscribes attaches a receiver to a topic, and returns the filter that the broker put into
// effect.
func (c *raw10) subscribes(handle uint32, selector any, durable uint32) amqp10.Map {
	c.t.Helper()
	c.send(0, &wire.Attach{Name: "subscription", Handle: handle, Receiver: true, Target: terminus(&wire.Target{}),
		Source: terminus(&wire.Source{
			Address:      address10("news"),
			Capabilities: []amqp10.Symbol{"topic"},
			Durable:      durable,
			Filter:       selects10(selector),
		})})
	a := expect[wire.Attach](c)
	var source wire.Source
	if a.Source == nil {
		return nil
	}
	if err := wire.Decode(a.Source, &source); err != nil {
		c.t.Error(err)
	}
	return source.Filter
}

// tells sends a message with a subject and an application property to the topic.
func (c *raw10) tells(handle, id uint32, subject string, n int64) {
	c.t.Helper()
	b := amqp10.AppendSection(nil, amqp10.SectionHeader, amqp10.List{nil, uint8(7)})
	b = amqp10.AppendSection(b, amqp10.SectionProperties, amqp10.List{nil, nil, nil, subject})
	b = amqp10.AppendSection(b, amqp10.SectionApplicationProperties, amqp10.Map{{Key: "n", Value: n}})
	c.transfer(&wire.Transfer{Handle: handle, DeliveryID: wire.Some(id), DeliveryTag: []byte{byte(id)}, Settled: true},
		amqp10.AppendSection(b, amqp10.SectionData, amqp10.Binary(subject)))
}

func TestASubscriptionGetsTheMessagesThatMatchItsSelector(t *testing.T) {
	c := dialRaw10(t, opened())
	if effective := c.subscribes(0, "JMSType LIKE 'sport.%' AND n > 1 AND JMSPriority = 7", 0); len(effective) != 1 {
		t.Errorf("of the selector %v is in effect", effective)
	}
	c.credit(0, 0, 10, nil)
	c.publishes(1, "/topic/news", 0)
	for i, subject := range []string{"sport.a", "sport.b", "work.c", "sport.d"} {
		c.tells(1, uint32(i), subject, int64(i))
	}
	if _, body := c.delivery(); body != "sport.d" {
		t.Errorf("%q came, want what matches alone", body)
	}
}

// As in JMS, subscribing under the same name replaces the subscription if the selector differs, and
// resumes it otherwise.
func TestAnotherSelectorBeginsASubscriptionAnew(t *testing.T) {
	_, m, address := serve(t, nil)
	c := connectRaw10(t, address, opened()).begin()
	c.publishes(1, "/topic/news", 0)
	has := func(n int) {
		t.Helper()
		waitFor(t, func() bool {
			q, _ := m.look().Queue("/", "subscription."+opened().ContainerID+".subscription")
			return q.Ready == n
		})
	}
	detach := func() {
		c.send(0, &wire.Detach{Handle: 0})
		expect[wire.Detach](c)
	}
	c.subscribes(0, "n > 1", 2)
	detach()
	c.tells(1, 0, "x", 2)
	has(1)
	c.subscribes(0, "n > 1", 2)
	detach()
	c.tells(1, 1, "x", 2)
	has(2)
	c.subscribes(0, "n > 2", 2)
	detach()
	c.tells(1, 2, "x", 2)
	c.tells(1, 3, "x", 3)
	has(1)
}

func TestOnlyAJMSTopicAcceptsAMessageWithoutASubscriber(t *testing.T) {
	c := dialRaw10(t, opened())
	for handle, capability := range []amqp10.Symbol{"topic", "queue"} {
		c.send(0, &wire.Attach{Name: string(capability), Handle: uint32(handle), Source: terminus(&wire.Source{}),
			Target: terminus(&wire.Target{Address: address10("/topic/nobody"), Capabilities: []amqp10.Symbol{capability}})})
		expect[wire.Attach](c)
		expect[wire.Flow](c)
		c.message(uint32(handle), uint32(handle), "x")
		if d := expect[wire.Disposition](c); wire.Is(d.State, wire.CodeAccepted) != (capability == "topic") {
			t.Errorf("for a target that is a %s the outcome is %x", capability, d.State)
		}
	}
}

func TestASelectorThatCannotHaveEffectIsRefused(t *testing.T) {
	c := dialRaw10(t, opened())
	refused := func(condition amqp10.Symbol, text string) {
		t.Helper()
		d := expect[wire.Detach](c)
		if e := errorIn(t, d.Error); e.Condition != condition || !strings.Contains(e.Description, text) {
			t.Errorf("refused by %+v, want %s with %q", e, condition, text)
		}
		c.send(0, &wire.Detach{Handle: 0, Closed: true})
	}
	c.send(0, &wire.Attach{
		Name:     "l",
		Receiver: true,
		Source:   terminus(&wire.Source{Address: address10("q"), Filter: selects10("n > 5")}),
		Target:   terminus(&wire.Target{}),
	})
	if a := expect[wire.Attach](c); a.Source != nil {
		t.Errorf("a queue's consumer with a selector is answered by %+v", a)
	}
	refused("amqp:not-implemented", "receive from a topic")
	c.subscribes(0, "n >", 0)
	refused("amqp:invalid-field", "character 4")
	c.subscribes(0, int32(5), 0)
	refused("amqp:invalid-field", "must be a string")
}
