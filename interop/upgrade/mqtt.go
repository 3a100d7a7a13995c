package upgrade

import (
	"errors"
	"fmt"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// subscriptions are those of the client "subscriber", each with a topic that it matches. Their
// identifiers count from 1.
var subscriptions = []struct {
	options packets.SubOptions
	topic   string
}{
	{packets.SubOptions{Topic: "rooms/+/heat", QoS: 1}, "rooms/hall/heat"},
	{packets.SubOptions{Topic: "sensors/v1.2/+", QoS: 1}, "sensors/v1.2/door"},
	{packets.SubOptions{Topic: "hosts/#", QoS: 1}, "hosts/10.0.0.1/load"},
	{packets.SubOptions{Topic: "orders/example.org", QoS: 2, NoLocal: true, RetainAsPublished: true}, "orders/example.org"},
	{packets.SubOptions{Topic: "noise/a.b/#"}, "noise/a.b/c"},
	{packets.SubOptions{Topic: "$share/team.eu/jobs/v1.2/#", QoS: 1}, "jobs/v1.2/print"},
}

// retained are published in this order. An empty payload deletes the topic's message. In 0.4.0,
// topics that differ only in a dot for a slash replace each other's messages.
var retained = []struct{ topic, payload string }{
	{"state/kitchen", "replaced"},
	{"state/kitchen", "warm"},
	{"state/example.org", "with a dot"},
	{"state/v1.2/firmware", "with a dot inside"},
	{"state/a.b", "replaced"},
	{"state/a/b", "a slash after a dot"},
	{"state/c/d", "replaced"},
	{"state/c.d", "a dot after a slash"},
	{"state//.hidden", "with an empty level"},
	{"state/old.name", "deleted"},
	{"state/old.name", ""},
}

// order returns a message of QoS 2 for the subscriber.
func order(id uint16, payload string) *packets.Publish {
	p := mqttMessage("orders/example.org", payload)
	p.PacketID = id
	p.QoS = 2
	return p
}

// unreleased returns the message whose publisher has a PUBREC, but has sent no PUBREL.
func unreleased() *packets.Publish { return order(9, "not released") }

// addDevices adds MQTT sessions, wills and retained messages to a vhost.
func addDevices(t testing.TB, n *harness.Node, vhost string) error {
	if err := errors.Join(addSubscriber(n, vhost), addWills(t, n, vhost), addRetained(n, vhost)); err != nil {
		return fmt.Errorf("MQTT in vhost %s: %w", vhost, err)
	}
	return nil
}

// useDevices resumes the MQTT sessions of a vhost, and records the packets that they receive.
func useDevices(n *harness.Node, vhost string, tell func(string, ...any)) error {
	for _, use := range []func(*harness.Node, string) ([]string, error){resumeSubscriber, awaitWills, readRetained} {
		lines, err := use(n, vhost)
		if err != nil {
			return fmt.Errorf("MQTT in vhost %s: %w", vhost, err)
		}
		for _, line := range lines {
			tell("mqtt %s: %s", vhost, line)
		}
	}
	return nil
}

// addSubscriber leaves a delivery at each step of QoS 1 and 2, a waiting message for each
// subscription, and a publish of QoS 2 that is not released.
func addSubscriber(n *harness.Node, vhost string) error {
	subscriber := connect(n, login(vhost, "subscriber"))
	for i, s := range subscriptions {
		subscriber.subscribe(i+1, s.options)
	}
	publisher := connect(n, login(vhost, "publisher"))
	publisher.publish(order(1, "received"))
	publisher.release(1)
	if p, ok := subscriber.next().(*packets.Publish); ok {
		subscriber.send(&packets.Pubrec{PacketID: p.PacketID, Properties: &packets.Properties{}})
	}
	subscriber.next() // the PUBREL, which stays unanswered
	publisher.publish(unreleased())
	subscriber.next()
	publisher.publish(mqttMessage("sensors/v1.2/window", "not acknowledged"))
	subscriber.next()
	err := subscriber.leave()
	for _, s := range subscriptions {
		publisher.publish(mqttMessage(s.topic, "waiting"))
	}
	return errors.Join(err, publisher.leave())
}

// resumeSubscriber repeats the publish that was not released, and publishes to each subscription,
// also over AMQP. It returns the packets that the subscriber then receives.
func resumeSubscriber(n *harness.Node, vhost string) ([]string, error) {
	publisher := connect(n, login(vhost, "publisher"))
	again := unreleased()
	again.Duplicate = true
	publisher.publish(again)
	publisher.release(again.PacketID)
	for _, s := range subscriptions {
		p := mqttMessage(s.topic, "new")
		p.Retain = s.options.RetainAsPublished
		publisher.publish(p)
	}
	overAMQP := inVhost(n, vhost, func(ch *amqp.Channel) error {
		return publish(ch, "amq.topic", "rooms.attic.heat", amqp.Publishing{DeliveryMode: 2, Body: []byte("over AMQP")})
	})
	subscriber := connect(n, login(vhost, "subscriber"))
	subscriber.publish(mqttMessage("orders/example.org", "its own, which No Local withholds"))
	lastOfEachQueue := []string{"hosts/last", "noise/a.b/last", "jobs/v1.2/last"}
	for _, topic := range lastOfEachQueue {
		publisher.publish(mqttMessage(topic, "last"))
	}
	lines := subscriber.receive(lastOfEachQueue...)
	lines = append(lines, fmt.Sprintf("sessions present: publisher %v, subscriber %v", publisher.present, subscriber.present))
	return lines, errors.Join(overAMQP, publisher.leave(), subscriber.leave())
}

// loginWithWill returns a CONNECT with a will to the topic wills/ID.
func loginWithWill(vhost, id string, delay uint32) *packets.Connect {
	c := login(vhost, id)
	c.WillFlag = true
	c.WillQOS = 1
	c.WillRetain = true
	c.WillTopic = "wills/" + id
	c.WillMessage = []byte("offline")
	c.WillProperties = &packets.Properties{WillDelayInterval: &delay}
	return c
}

// addWills leaves a will that waits for its delay, and one whose client is still connected.
func addWills(t testing.TB, n *harness.Node, vhost string) error {
	watcher := connect(n, login(vhost, "watcher"))
	watcher.subscribe(1, packets.SubOptions{Topic: "wills/#", QoS: 1, RetainAsPublished: true})
	delayed := connect(n, loginWithWill(vhost, "delayed.1", decadeSeconds))
	connected := connect(n, loginWithWill(vhost, "connected.1", 0))
	t.Cleanup(connected.drop)
	return errors.Join(watcher.leave(), delayed.leaveWith(packets.DisconnectDisconnectWithWillMessage), connected.err)
}

// awaitWills ends the session whose will is delayed, and returns the wills that are published.
func awaitWills(n *harness.Node, vhost string) ([]string, error) {
	anew := login(vhost, "delayed.1")
	anew.CleanStart = true
	err := connect(n, anew).leave()
	watcher := connect(n, login(vhost, "watcher"))
	lines := watcher.receive("wills/delayed.1", "wills/connected.1")
	return lines, errors.Join(err, watcher.leave())
}

func addRetained(n *harness.Node, vhost string) error {
	d := connect(n, login(vhost, "retainer"))
	for _, r := range retained {
		p := mqttMessage(r.topic, r.payload)
		p.Retain = true
		p.Properties = &packets.Properties{
			ContentType:     "text/plain",
			ResponseTopic:   "replies/v1.2",
			CorrelationData: []byte("c"),
			User:            []packets.User{{Key: "unit", Value: "none"}},
		}
		d.publish(p)
	}
	return d.leave()
}

// readRetained returns the retained messages that a new client gets for a filter with a dot, and
// for one with a wildcard.
func readRetained(n *harness.Node, vhost string) ([]string, error) {
	d := connect(n, login(vhost, "reader"))
	d.subscribe(1, packets.SubOptions{Topic: "state/example.org", QoS: 1})
	lines := d.receive("state/example.org")
	d.subscribe(2, packets.SubOptions{Topic: "state/#", QoS: 1})
	d.publish(mqttMessage("state/last", "last"))
	lines = append(lines, d.receive("state/last")...)
	return lines, d.leave()
}
