package differential

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/eclipse/paho.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"
)

// playMQTT plays one of the conversations about MQTT's features.
func playMQTT(d *dialogue) {
	plays := []func(*dialogue){
		playMQTTTopic, playMQTTSession, playMQTTTopic, playMQTTRetained, playMQTTSession, playMQTTWill, playMQTTImport,
	}
	plays[d.seed%uint64(len(plays))](d)
}

// playMQTTTopic compares the binding of a filter, the routing key of a topic, and their matching.
func playMQTTTopic(d *dialogue) {
	root := "t" + d.mark
	filter := root + oneOf(d, "/#", "/#", "/+", "/+/+", "/a/#", "/+/b", "/a.b", "/a/b", "/*", "//+", "/ü %")
	c := d.mqtt("guest", "c")
	d.note("SUBSCRIBE", filter, c.ask(mqttSubscription(filter, 1)))
	var bindings []struct {
		Source string
		Key    string `json:"routing_key"`
	}
	d.fetch("/queues/%2F/mqtt-subscription-c"+d.mark+"qos1/bindings", &bindings)
	d.note("MQTT bindings", filter, bindings)
	c.ask(mqttSubscription("end"+d.mark, 1))
	other := d.client("guest")
	q := other.topicQueue("q", root+".#")
	for range 2 {
		topic := root + oneOf(d, "", "/", "/a", "/a/b", "/a.b", "/a/b.c", "//a", "/*", "/ü %")
		c.ask(mqttMessage(topic, 1))
		d.note("MQTT routing key", topic, other.await(q).RoutingKey)
		d.note("MQTT match", filter+" "+topic, c.messagesUntil("end"+d.mark))
	}
	key := root + oneOf(d, ".a", ".a.b", ".a/b", "..", ".*", ".+")
	_, err := other.publish("amq.topic", key, amqp.Publishing{DeliveryMode: amqp.Persistent})
	d.must(err)
	d.note("MQTT topic of a key", filter+" "+key, c.messagesUntil("end"+d.mark))
}

// playMQTTSession compares a session's queue, and the state that a second connection finds.
func playMQTTSession(d *dialogue) {
	topic := "t" + d.mark
	qos := oneOf[byte](d, 0, 1, 1)
	expiry := oneOf[uint32](d, 0, 600, math.MaxUint32)
	login := d.mqttLogin("guest", oneOf(d, "c", "ü/c.d"))
	login.Properties.SessionExpiryInterval = &expiry
	c := d.dialMQTT()
	detail := fmt.Sprint("qos:", qos, " expiry:", expiry)
	d.note("CONNECT", detail, c.ask(login))
	subscribe := mqttSubscription(topic, qos)
	subscribe.Properties = &packets.Properties{SubscriptionIdentifier: oneOf(d, nil, new(7))}
	d.note("SUBSCRIBE", detail, c.ask(subscribe))
	var q struct {
		Name, Type         string
		Durable, Exclusive bool
		AutoDelete         bool `json:"auto_delete"`
		Arguments          map[string]any
	}
	d.fetch(fmt.Sprint("/queues/%2F/mqtt-subscription-", url.PathEscape(login.ClientID), "qos", qos, "?disable_stats=true"), &q)
	delete(q.Arguments, "x-queue-type")
	d.fields("MQTT queue", q)
	d.note("PUBLISH", detail, c.ask(mqttMessage(topic, 1)))
	d.note("MQTT delivery", detail, describeMQTT(c.message()))
	if expiry == 0 {
		return
	}
	d.note("DISCONNECT", "", c.ask(&packets.Disconnect{}))
	login.CleanStart = d.chance(30)
	c = d.dialMQTT()
	d.note("CONNECT", fmt.Sprint("again, clean:", login.CleanStart), c.ask(login))
	if qos == 1 && !login.CleanStart {
		d.note("MQTT delivery", "again", describeMQTT(c.message()))
	}
	d.note("UNSUBSCRIBE", "", c.ask(&packets.Unsubscribe{PacketID: 2, Topics: []string{topic, "other"}}))
	c.ask(&packets.Disconnect{Properties: &packets.Properties{SessionExpiryInterval: new(uint32(0))}})
}

// playMQTTImport connects a client whose queue exists already, as after an import of definitions.
func playMQTTImport(d *dialogue) {
	topic := "t" + d.mark
	other := d.client("guest")
	q, err := other.ch.QueueDeclare(d.later("queues", "mqtt-subscription-c"+d.mark+"qos1"),
		true, false, false, false, amqp.Table{"x-expires": int64(600_000)})
	d.must(errors.Join(err, other.ch.QueueBind(q.Name, topic, "amq.topic", false, nil)))
	d.mqtt("guest", "p").ask(mqttMessage(topic, 1))
	login := d.mqttLogin("guest", "c")
	login.CleanStart = false
	login.Properties.SessionExpiryInterval = new(uint32(600))
	c := d.dialMQTT()
	d.note("CONNECT", "imported queue", c.ask(login))
	d.note("SUBSCRIBE", "imported queue", c.ask(mqttSubscription(topic, 1)))
	d.note("MQTT delivery", "imported queue", describeMQTT(c.message()))
}

func playMQTTRetained(d *dialogue) {
	m := mqttMessage("t"+d.mark+"/a", 1)
	m.Retain = true
	m.Properties.ContentType = "text/plain"
	first := d.mqtt("guest", "first")
	subscribe := mqttSubscription(m.Topic, 1)
	options := &subscribe.Subscriptions[0]
	options.RetainAsPublished = d.chance(50)
	options.NoLocal = d.chance(30)
	observe := func(c *mqttClient, topic, end string) {
		c.ask(mqttSubscription(end, 1))
		d.note(topic, fmt.Sprintf("%+v", *options), c.messagesUntil(end))
	}
	first.ask(subscribe)
	first.ask(m)
	observe(first, "MQTT delivery", "first"+d.mark)
	options.NoLocal = false
	options.Topic = oneOf(d, m.Topic, m.Topic, "t"+d.mark+"/+")
	options.RetainHandling = oneOf[byte](d, 0, 0, 1, 2)
	second := d.mqtt("guest", "second")
	second.ask(subscribe)
	observe(second, "MQTT retained", "second"+d.mark)
	m.Payload = nil
	first.ask(m)
	third := d.mqtt("guest", "third")
	third.ask(subscribe)
	observe(third, "MQTT retained after deletion", "third"+d.mark)
}

func withWill(login *packets.Connect, topic string) {
	login.WillFlag = true
	login.WillQOS = 1
	login.WillTopic = topic
	login.WillMessage = []byte("will")
	login.WillProperties = &packets.Properties{ContentType: "text/plain", User: []packets.User{{Key: "a", Value: "b"}}}
}

func playMQTTWill(d *dialogue) {
	watcher := d.mqtt("guest", "watcher")
	watcher.ask(mqttSubscription("t"+d.mark, 1))
	login := d.mqttLogin("guest", "c")
	withWill(login, "t"+d.mark)
	c := d.dialMQTT()
	c.ask(login)
	switch d.IntN(3) {
	case 0:
		d.must(c.Close())
	case 1:
		d.note("DISCONNECT", "with will", c.ask(&packets.Disconnect{ReasonCode: packets.DisconnectDisconnectWithWillMessage}))
	default:
		d.mqtt("guest", "c")
		d.note("DISCONNECT", "taken over", c.reply())
	}
	d.note("MQTT will", "", describeMQTT(watcher.message()))
}

// playMQTTPackets compares the reason codes for odd and forbidden packets. Three seeds cover all of
// them.
func playMQTTPackets(d *dialogue) {
	[]func(*dialogue){playMQTTLogins, playMQTTRefusals, playMQTTVhosts}[d.seed%3](d)
}

// sendConnect sends a CONNECT of any version on a new connection.
func (d *dialogue) sendConnect(login *packets.Connect) net.Conn {
	conn := d.connectTo(d.mqttAddress)
	_, err := inItsVersion(login).WriteTo(conn)
	d.must(err)
	return conn
}

func connackCode(conn net.Conn) string {
	in := bufio.NewReader(conn)
	_, _ = in.ReadByte() // an error recurs below
	_, _ = binary.ReadUvarint(in)
	head, err := in.Peek(2)
	if err != nil {
		return "closed"
	}
	return fmt.Sprintf("%02x", head[1])
}

var mqttLogins = map[string]func(*packets.Connect){
	"plain":             func(*packets.Connect) {},
	"wrong password":    func(c *packets.Connect) { c.Password = []byte("wrong") },
	"no password":       func(c *packets.Connect) { c.PasswordFlag = false },
	"no user":           func(c *packets.Connect) { c.UsernameFlag = false },
	"anonymous":         func(c *packets.Connect) { c.UsernameFlag, c.PasswordFlag = false, false },
	"default vhost":     func(c *packets.Connect) { c.Username = "/:" + c.Username },
	"missing vhost":     func(c *packets.Connect) { c.Username = "nowhere:" + c.Username },
	"empty vhost":       func(c *packets.Connect) { c.Username = ":" + c.Username },
	"no id":             func(c *packets.Connect) { c.ClientID = "" },
	"no id, persistent": func(c *packets.Connect) { c.ClientID, c.CleanStart = "", false },
	"unknown version":   func(c *packets.Connect) { c.ProtocolVersion = 6 },
	"AUTH":              func(c *packets.Connect) { c.Properties.AuthMethod = "SCRAM-SHA-1" },
	"forbidden will":    func(c *packets.Connect) { withWill(c, "t") },
}

// playMQTTLogins sends all logins before it reads an answer, because brokers delay their refusals.
func playMQTTLogins(d *dialogue) {
	sent := map[string]net.Conn{}
	for i, protocol := range []string{"MQIsdp", "MQTT", "MQTT"} {
		for _, name := range slices.Sorted(maps.Keys(mqttLogins)) {
			detail := fmt.Sprint(name, ", version ", 3+i)
			login := d.mqttLogin(limited, "+c+w+r "+detail)
			login.ProtocolName = protocol
			login.ProtocolVersion = byte(3 + i)
			mqttLogins[name](login)
			sent[detail] = d.sendConnect(login)
		}
	}
	for _, detail := range slices.Sorted(maps.Keys(sent)) {
		d.note("CONNECT", detail, connackCode(sent[detail]))
	}
	d.mqtt("guest", "+c+w+r")
	d.note("CONNECT", "another user's id", connackCode(d.sendConnect(d.mqttLogin(limited, "+c+w+r"))))
}

func playMQTTRefusals(d *dialogue) {
	topic := "t" + d.mark
	aliased := func(topic string, alias uint16) *packets.Publish {
		m := mqttMessage(topic, 1)
		m.Properties.TopicAlias = &alias
		return m
	}
	other := d.client("guest")
	other.topicQueue("q", topic+".#")
	full := other.queue("full", amqp.Table{"x-max-length": 0, "x-overflow": "reject-publish"})
	d.must(other.ch.QueueBind(full, "full"+d.mark, "amq.topic", false, nil))
	requests := map[string]io.WriterTo{
		"publish":                     mqttMessage(topic, 1),
		"publish without subscribers": mqttMessage("none"+d.mark, 1),
		"publish to a full queue":     mqttMessage("full"+d.mark, 1),
		"publish at QoS 2":            mqttMessage(topic, 2),
		"publish to a wildcard":       mqttMessage(topic+"/+", 1),
		"publish to no topic":         mqttMessage("", 1),
		"publish to a long topic":     mqttMessage(topic+"/"+strings.Repeat("a", 300), 1),
		"alias 0":                     aliased(topic, 0),
		"alias 16":                    aliased(topic, 16),
		"alias 17":                    aliased(topic, 17),
		"unknown alias":               aliased("", 1),
		"subscribe at QoS 2":          mqttSubscription(topic, 2),
		"subscribe to a share":        mqttSubscription("$share/g/"+topic, 1),
		"subscribe to a bad filter":   mqttSubscription(topic+"/#/a", 1),
		"second CONNECT":              d.mqttLogin("guest", "c"),
		"late expiry":                 &packets.Disconnect{Properties: &packets.Properties{SessionExpiryInterval: new(uint32(1))}},
		"ping":                        &packets.Pingreq{},
	}
	for _, name := range slices.Sorted(maps.Keys(requests)) {
		d.note("MQTT packet", name, d.mqtt("guest", name).ask(requests[name]))
	}
	sharing := d.mqtt("guest", "sharing")
	sharing.ask(mqttSubscription("$share/h/"+topic+"/shared", 1))
	sharing.ask(mqttSubscription("end"+d.mark, 1))
	sharing.ask(mqttMessage(topic+"/shared", 1))
	d.note("MQTT packet", "messages of a share", len(sharing.messagesUntil("end"+d.mark)))
	d.note("MQTT packet", "forbidden publish", d.mqtt(limited, "+c+w+r p").ask(mqttMessage(topic, 1)))
	c := d.mqtt(limited, "+c+w+r s")
	d.note("MQTT packet", "forbidden subscription", c.ask(mqttSubscription(topic, 1)))
	d.note("MQTT packet", "after a forbidden subscription", c.ask(&packets.Pingreq{}))
}

// playMQTTVhosts selects a vhost by the user name, and finds the client's queue there.
func playMQTTVhosts(d *dialogue) {
	vhost := "v:w" + d.mark
	d.create("vhosts/"+vhost, map[string]any{})
	d.note("CONNECT", "forbidden vhost", connackCode(d.sendConnect(d.mqttLogin(vhost+":"+limited, "c"))))
	d.create("permissions/"+vhost+"/"+writer, map[string]any{"configure": ".*", "write": ".*", "read": ".*"})
	d.create("topic-permissions/"+vhost+"/"+writer, map[string]any{"exchange": "amq.topic", "write": "^$", "read": `^{client_id}\.`})
	c := d.mqtt(vhost+":"+writer, "c")
	d.note("SUBSCRIBE", "own topic", c.ask(mqttSubscription("c"+d.mark+"/#", 1)))
	d.mqtt("guest", "c") // the same id in another vhost takes nothing over
	var queues []struct{ Name, Vhost string }
	d.fetch("/queues/"+vhost+"?disable_stats=true", &queues)
	d.note("MQTT queue", "in a vhost", queues)
	d.note("SUBSCRIBE", "another's topic", c.ask(mqttSubscription("other/#", 1)))
}
