package amqp_test

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

var noLocal10 = pairs10(amqp10.Symbol("no-local"), amqp10.Described{Descriptor: uint64(0x468C00000003), Value: "NoLocalFilter{}"})

// sendsOver attaches a sending link, and returns the target address in the broker's reply.
func (c *raw10) sendsOver(handle uint32, target *wire.Target) string {
	c.t.Helper()
	c.send(0, &wire.Attach{Name: string(rune('A' + handle)), Handle: handle, Target: terminus(target)})
	var effective wire.Target
	if err := wire.Decode(expect[wire.Attach](c).Target, &effective); err != nil {
		c.t.Fatal(err)
	}
	expect[wire.Flow](c)
	address, _ := amqp10.Parse(effective.Address)
	text, _ := address.(string)
	return text
}

// refuses sends an attach and returns the error that refuses it.
func (c *raw10) refuses(x *wire.Attach) wire.Error {
	c.t.Helper()
	c.send(0, x)
	if a := expect[wire.Attach](c); a.Source != nil || a.Target != nil {
		c.t.Fatalf("the link is attached: %+v", a)
	}
	e := errorIn(c.t, expect[wire.Detach](c).Error)
	c.send(0, &wire.Detach{Handle: x.Handle, Closed: true})
	return e
}

func TestNoLocalSkipsTheSubscribersOwnMessages(t *testing.T) {
	_, _, address := serve(t, nil)
	c := connectAs(t, address, "own")
	durable := durableTopic("news")
	durable.Filter = noLocal10
	c.receivesFrom(0, "plain", &wire.Source{Address: address10("/topic/news"), Filter: noLocal10})
	c.receivesFrom(1, "durable", durable)
	c.detaches(1, false)
	c.receivesFrom(2, "all", &wire.Source{Address: address10("/topic/news")})
	for id, timeout := range []uint32{0, 60} { // the second link has a session of its own
		c.sendsOver(uint32(3+id), &wire.Target{Address: address10("/topic/news"), Timeout: timeout})
		c.message(uint32(3+id), uint32(id), "own")
		c.accepted(uint32(id), uint32(id))
	}
	sendsTo(t, address, "/topic/news", "other")
	c.receivesFrom(1, "durable", durable)
	if plain, kept, all := c.drains(0), c.drains(1), c.drains(2); plain != "other" || kept != "other" || all != "own own other" {
		t.Errorf("with no-local come %q and durably %q, without it %q", plain, kept, all)
	}
	c.detaches(1, false)
	c.receivesFrom(1, "durable", durableTopic("news")) // replaces the subscription with one without no-local
	c.message(3, 2, "own again")
	c.accepted(2, 2)
	if got := c.drains(1); got != "own again" {
		t.Errorf("the changed subscription gets %q", got)
	}
}

// jmsTo returns a message of an anonymous JMS producer.
func jmsTo(to string, kind int8, body string) []byte {
	b := amqp10.AppendSection(nil, amqp10.SectionMessageAnnotations, pairs10(amqp10.Symbol("x-opt-jms-dest"), kind))
	return append(amqp10.AppendSection(b, amqp10.SectionProperties, amqp10.List{nil, nil, to}), data10(body)...)
}

func TestATemporaryTopicServesEverySubscriberAndEndsWithItsConnection(t *testing.T) {
	_, m, address := serve(t, nil)
	capabilities := []amqp10.Symbol{"temporary-topic"}
	c, other := connectAs(t, address, "owner"), connectAs(t, address, "other")
	topic := c.sendsOver(0, &wire.Target{Dynamic: true, Capabilities: capabilities})
	source := &wire.Source{Address: address10(topic), Capabilities: capabilities}
	other.sendsOver(0, &wire.Target{})
	send := func(id uint32, body string) []byte {
		other.transfer(&wire.Transfer{DeliveryID: wire.Some(id), DeliveryTag: []byte{1}}, jmsTo(topic, 3, body))
		return expect[wire.Disposition](other).State
	}
	if !wire.Is(send(0, "before"), wire.CodeAccepted) {
		t.Error("a message without a subscriber is not accepted")
	}
	c.receivesFrom(1, "first", source)
	c.receivesFrom(2, "second", source)
	sendsTo(t, address, topic, "a")
	send(1, "b")
	if first, second := c.drains(1), c.drains(2); first != "a b" || second != "a b" {
		t.Errorf("the subscribers get %q and %q", first, second)
	}
	if e := other.refuses(&wire.Attach{
		Name:     "l",
		Handle:   1,
		Receiver: true,
		Source:   terminus(source),
	}); e.Condition != "amqp:resource-locked" {
		t.Errorf("another connection's subscriber is refused with %+v", e)
	}
	_ = c.nc.Close()
	waitFor(t, func() bool { return len(m.queueNames()) == 0 })
	if e := other.refuses(&wire.Attach{
		Name:   "l",
		Handle: 1,
		Target: terminus(&wire.Target{Address: address10(topic)}),
	}); e.Condition != "amqp:not-found" {
		t.Errorf("a sender to the ended topic is refused with %+v", e)
	}
	if !wire.Is(send(2, "after"), wire.CodeRejected) {
		t.Error("a message to the ended topic is not rejected")
	}
}

func TestAnAnonymousProducerSendsToATopicAndNotToTheQueueOfItsName(t *testing.T) {
	c := dialRaw10(t, opened())
	c.consumes(1, "news")
	c.receivesFrom(2, "s", &wire.Source{Address: address10("news"), Capabilities: []amqp10.Symbol{"topic"}})
	c.sendsOver(0, &wire.Target{})
	for id, b := range [][]byte{jmsTo("news", 1, "t1"), jmsTo("news", 1, "t2"), jmsTo("news", 0, "q"), jmsTo("nobody", 1, "x")} {
		c.transfer(&wire.Transfer{DeliveryID: wire.Some(uint32(id)), DeliveryTag: []byte{1}}, b)
	}
	c.accepted(0, 3)
	if queue, topic := c.drains(1), c.drains(2); queue != "q" || topic != "t1 t2" {
		t.Errorf("the queue gets %q and the topic %q", queue, topic)
	}
}

func soleOpen() *wire.Open {
	open := opened()
	open.DesiredCapabilities = []amqp10.Symbol{"sole-connection-for-container"}
	return open
}

func TestASecondConnectionWithAJMSClientIDIsRefusedUntilTheFirstIsLost(t *testing.T) {
	_, _, address := serve(t, nil)
	first := connectRaw10(t, address, soleOpen()).begin()
	second := connectRaw10(t, address, soleOpen())
	failed, _ := expect[wire.Open](second).Properties.Get("amqp:connection-establishment-failed")
	if failed != true {
		t.Fatal("the second connection is opened")
	}
	e := errorIn(t, expect[wire.Close](second).Error)
	if field, _ := e.Info.Get("invalid-field"); e.Condition != "amqp:invalid-field" || field != amqp10.Symbol("container-id") {
		t.Errorf("it is refused with %+v", e)
	}
	first.consumes(0, "q")
	_ = first.nc.Close()
	if open := expect[wire.Open](connectRaw10(t, address, soleOpen())); len(open.OfferedCapabilities) != 2 {
		t.Errorf("after the loss of the first the answer is %+v", open)
	}
}

func TestAnotherConnectionCannotDeleteASubscriptionThatIsInUse(t *testing.T) {
	_, _, address := serve(t, nil)
	first, second := connectAs(t, address, "same"), connectAs(t, address, "same")
	first.receivesFrom(0, "s", durableTopic("news"))
	sendsTo(t, address, "/topic/news", "kept")
	if e := second.refuses(&wire.Attach{
		Name:     "s",
		Receiver: true,
		Source:   terminus(durableTopic("sport")),
	}); !strings.Contains(e.Description, "in use") {
		t.Errorf("another topic is refused with %+v", e)
	}
	second.send(0, &wire.Attach{Name: "s", Receiver: true})
	expect[wire.Attach](second)
	if e := errorIn(t, second.detaches(0, true).Error); !strings.Contains(e.Description, "in use") {
		t.Errorf("unsubscribing is refused with %+v", e)
	}
	if got := first.drains(0); got != "kept" {
		t.Errorf("the subscriber gets %q", got)
	}
}

func TestANamedSessionSubscribesAgainAfterItsConnectionWasLost(t *testing.T) {
	_, _, address := serve(t, nil)
	open := soleOpen()
	open.Properties = pairs10(amqp10.Symbol("x-session-id"), "s")
	for range 2 {
		c := connectRaw10(t, address, open).begin()
		c.receivesFrom(0, "l", &wire.Source{Address: address10("/topic/news")})
		sendsTo(t, address, "/topic/news", "x")
		if c.drains(0) != "x" {
			t.Error("the subscriber does not get the message")
		}
	}
}
