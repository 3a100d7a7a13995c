package differential

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/eclipse/paho.golang/packets"

	"github.com/understudy-mq/understudy/internal/stomptest"
)

// matrixProtocol is a protocol's sender and receiver. They meet at amq.topic, which every protocol
// can reach.
type matrixProtocol struct {
	name string
	// publish sends a message with random properties under a routing key, and waits for its confirm.
	publish func(d *dialogue, key string)
	// subscribe returns a function that awaits one message with the key, and notes all its parts.
	subscribe func(d *dialogue, key string) (receive func(topic string))
}

// matrixProtocols are compared in every ordered pair. A new protocol needs only a row here, and a
// new recording.
var matrixProtocols = []matrixProtocol{
	{"0-9-1", publish091, subscribe091},
	{"1.0", publish10, subscribe10},
	{"STOMP", publishSTOMP, subscribeSTOMP},
	{"MQTT", publishMQTT, subscribeMQTT},
}

// playMatrix publishes by the protocol whose turn it is, and receives a copy by each.
func playMatrix(d *dialogue) {
	key := "k" + d.mark + ".a"
	var receivers []func(string)
	for _, p := range matrixProtocols {
		receivers = append(receivers, p.subscribe(d, key))
	}
	from := matrixProtocols[d.seed%uint64(len(matrixProtocols))]
	from.publish(d, key)
	for i, receive := range receivers {
		receive(from.name + " to " + matrixProtocols[i].name)
	}
	if from.name == "MQTT" {
		for i, l := range d.lines {
			d.lines[i].answer = arrivalTime.ReplaceAllString(l.answer, "${1}of arrival")
		}
	}
}

// arrivalTime matches the timestamp that a broker gives to an MQTT message with an expiry.
var arrivalTime = regexp.MustCompile(`(time |timestamp:)\d{10,13}`)

func (c *client) topicQueue(name, key string) string {
	q := c.queue(name, nil)
	c.d.must(c.ch.QueueBind(q, key, "amq.topic", false, nil))
	return q
}

func publish091(d *dialogue, key string) {
	c := d.client("guest")
	m := d.message091()
	_, err := c.publish("amq.topic", key, m)
	c.did("basic.publish", fmt.Sprint(m.Headers), err)
}

func subscribe091(d *dialogue, key string) func(string) {
	c := d.client("guest")
	q := c.topicQueue("a", key)
	return func(topic string) {
		m := c.await(q)
		d.fields(topic, m, "Acknowledger", "Headers", "ConsumerTag", "DeliveryTag", "MessageCount")
		d.entries(topic+" header", m.Headers)
	}
}

func publish10(d *dialogue, key string) {
	m := d.message10()
	sender := d.sender(d.session("guest"), "/exchanges/amq.topic/"+key)
	d.note("transfer", fmt.Sprint(m.ApplicationProperties, m.Annotations), d.send(sender, m))
}

func subscribe10(d *dialogue, key string) func(string) {
	r := d.receiver(d.session("guest"), d.client("guest").topicQueue("b", key))
	return func(topic string) {
		m := d.receive(r)
		d.fields(topic, *m, "Header", "Properties", "Annotations", "ApplicationProperties", "DeliveryTag")
		d.fields(topic+" header", orZero(m.Header))
		d.fields(topic+" properties", orZero(m.Properties))
		d.entries(topic+" application property", m.ApplicationProperties)
		annotations := map[string]any{}
		for key, value := range m.Annotations {
			annotations[fmt.Sprint(key)] = value
		}
		d.entries(topic+" annotation", annotations)
	}
}

func publishSTOMP(d *dialogue, key string) {
	texts := list{"text", "", "ü", " a:b\\c\n", "1"}
	body := oneOf(d, "", "body", "a\x00b")
	d.stomp("guest").do(stomptest.Send("/topic/"+key, body, d.headers(30, []option{
		{"a", texts},
		{"b", texts},
		{"x-a", texts},
		{"content-type", list{"text/plain"}},
		{"content-encoding", list{"gzip"}},
		{"content-length", list{len(body)}},
		{"persistent", list{true, false}},
		{"priority", list{0, 4, 9}},
		{"correlation-id", list{"id", "urn:uuid:02000000-0000-0000-0000-000000000000"}},
		{"reply-to", list{"plain", "/queue/q", "/topic/t", "/temp-queue/t"}},
		{"expiration", list{600000}},
		{"amqp-message-id", list{"id"}},
		{"timestamp", list{moment.Unix()}},
		{"type", list{"type"}},
		{"user-id", list{"guest"}},
		{"app-id", list{"app"}},
	})...))
}

func subscribeSTOMP(d *dialogue, key string) func(string) {
	c := d.stomp("guest")
	d.must(c.Do(stomptest.New("SUBSCRIBE", "id:s", "destination:/topic/"+key)))
	return func(topic string) {
		m := c.message()
		d.note(topic+" body", "", fmt.Sprintf("%q", m.Body))
		for _, name := range []string{"persistent", "priority"} {
			d.note(topic+" "+name, "", cmp.Or(m.Headers[name], "none"))
			delete(m.Headers, name)
		}
		headers := map[string]any{}
		for name, value := range m.Headers {
			headers[name] = anonymized(value)
		}
		d.entries(topic+" header", headers)
	}
}

func publishMQTT(d *dialogue, key string) {
	p := &packets.Properties{
		PayloadFormat:   oneOf(d, nil, new(byte(0)), new(byte(1))),
		MessageExpiry:   oneOf(d, nil, new(uint32(600))),
		ContentType:     oneOf(d, "", "text/plain", "tëxt"),
		ResponseTopic:   oneOf(d, "", "re/ply", "r ü/v1.0"),
		CorrelationData: []byte(oneOf(d, "", "id", "\xff\x01", "urn:uuid:02000000-0000-0000-0000-000000000000", strings.Repeat("c", 300))),
	}
	for range d.IntN(5) {
		p.User = append(p.User, packets.User{Key: oneOf(d, "a", "b", "x-a", "ü", "x-ü"), Value: oneOf(d, "text", "", "ü", "1")})
	}
	m := mqttMessage(strings.ReplaceAll(key, ".", "/"), oneOf[byte](d, 0, 1))
	m.Payload = []byte(oneOf(d, "", "body"))
	m.Properties = oneOf(d, p, p, p, m.Properties)
	d.note("PUBLISH", describeMQTT(m), d.mqtt("guest", "p").ask(m))
}

func subscribeMQTT(d *dialogue, key string) func(string) {
	c := d.mqtt("guest", "s")
	c.ask(mqttSubscription(strings.ReplaceAll(key, ".", "/"), 1))
	return func(topic string) {
		if strings.Contains(d.lines[0].detail, "x-a:[array]") {
			return // RabbitMQ 4.2.5 crashes when it converts an array to MQTT
		}
		m := c.message()
		if left := m.Properties.MessageExpiry; left != nil {
			*left = (*left + 299) / 300 * 300 // the broker subtracts the time that has passed
		}
		users := m.Properties.User
		m.Properties.User = nil
		if !strings.HasPrefix(topic, "MQTT") { // the other clients send their maps in random order
			slices.SortFunc(users, func(a, b packets.User) int { return strings.Compare(a.Key, b.Key) })
		}
		d.note(topic+" message", "", fmt.Sprintf("%s %q retain:%t", m.Topic, m.Payload, m.Retain))
		d.note(topic+" QoS", "", m.QoS)
		d.note(topic+" properties", "", describeProperties(m.Properties))
		d.note(topic+" user properties", "", users)
	}
}
