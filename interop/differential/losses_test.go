package differential

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/eclipse/paho.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/stomptest"
)

// The cases of this file are those in which a broker could lose messages without any failure.
const (
	lossMessages = 10 // the messages of each case
	lossFew      = 3  // the length of a full queue, and the share of a consumer that leaves early
)

var lossCases = slices.Concat(fullQueueCases(), []func(*dialogue){
	shortLived("0-9-1 cancels at once", cancelAtOnce091),
	shortLived("0-9-1 reads all and crashes", readAll091),
	shortLived("basic.get crashes", getFew091),
	shortLived("1.0 detaches", readFew10(func(d *dialogue, h holder10) error { return h.link.Close(d.ctx) })),
	shortLived("1.0 crashes", readFew10(func(_ *dialogue, h holder10) error { return h.socket.Close() })),
	shortLived("STOMP reads all and crashes", readAllSTOMP),
	deletedUser("MQTT session", "same", offlineDevice),
	deletedUser("MQTT session", "other", offlineDevice),
	deletedUser("durable STOMP subscription", "same", offlineSubscriber),
	deletedUser("durable STOMP subscription", "other", offlineSubscriber),
	deletedUser("unacknowledged deliveries", "other", busyWorker),
})

func playLoss(d *dialogue) { lossCases[d.seed-1](d) }

// unconfirmedPublishers connect, and return a function that publishes to amq.topic without asking for a confirm.
var unconfirmedPublishers = []struct {
	name    string
	connect func(d *dialogue, key string) (publish func(body []byte) error)
}{
	{"0-9-1", func(d *dialogue, key string) func([]byte) error {
		ch, err := d.client("guest").conn.Channel()
		d.must(err)
		return func(body []byte) error {
			return ch.Publish("amq.topic", key, false, false, amqp.Publishing{Body: body})
		}
	}},
	{"1.0", func(d *dialogue, key string) func([]byte) error {
		presettled := &amqp10.SenderOptions{SettlementMode: amqp10.SenderSettleModeSettled.Ptr()}
		sender, err := d.session("guest").NewSender(d.ctx, "/exchanges/amq.topic/"+key, presettled)
		d.must(err)
		return func(body []byte) error { return sender.Send(d.ctx, amqp10.NewMessage(body), nil) }
	}},
	{"STOMP", func(d *dialogue, key string) func([]byte) error {
		c := d.stomp("guest")
		return func(body []byte) error { return c.Post(stomptest.Send("/topic/"+key, string(body))) }
	}},
	{"MQTT", func(d *dialogue, key string) func([]byte) error {
		c := d.mqtt("guest", "p")
		return func(body []byte) error {
			_, err := (&packets.Publish{Topic: key, Payload: body, Properties: &packets.Properties{}}).WriteTo(c.Conn)
			return err
		}
	}},
}

// fullQueueCases let each such publisher overfill each kind of refusing queue, beside a queue without a limit.
func fullQueueCases() (cases []func(*dialogue)) {
	for _, p := range unconfirmedPublishers {
		for _, overflow := range []string{"reject-publish", "reject-publish-dlx"} {
			cases = append(cases, func(d *dialogue) {
				c, key, detail := d.client("guest"), "k"+d.mark, p.name+" "+overflow
				dead, sibling := c.queue("dead", nil), c.topicQueue("sibling", key)
				full := c.queue("full", amqp.Table{
					"x-max-length": lossFew, "x-overflow": overflow, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead,
				})
				d.must(c.ch.QueueBind(full, key, "amq.topic", false, nil))
				publish := p.connect(d, key)
				for i := range lossMessages {
					d.must(publish(fmt.Append(nil, "m", i)))
				}
				d.note("sibling of a full queue", detail, c.collect(sibling, lossMessages))
				if overflow == "reject-publish-dlx" {
					d.note("dead letters of a full queue", detail, c.collect(dead, lossMessages-lossFew))
				}
				d.note("full queue", detail, c.collect(full, lossFew))
			})
		}
	}
	return cases
}

// collect takes a queue's messages once it has no consumer and at least count of them. It waits long for a missing one.
func (c *client) collect(queue string, count int) (bodies []string) {
	for end := time.Now().Add(dialogueLimit / 4); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		q, err := c.ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		c.d.must(err)
		if q.Consumers == 0 && q.Messages >= count {
			break
		}
	}
	for _, m := range c.takeAll(queue) {
		bodies = append(bodies, string(m.Body))
	}
	return bodies
}

// shortLived has a consumer without acknowledgements come and go. Each message must have reached it or be left, and not both.
// A crash closes the socket of a process that has read its input. Unlike a reset, that acknowledges the input.
func shortLived(name string, consume func(d *dialogue, queue string) (bodies []string)) func(*dialogue) {
	return func(d *dialogue) {
		c := d.client("guest")
		queue := c.filledQueue("q", nil, lossMessages)
		got := consume(d, queue)
		d.note("received and left", name, append(got, c.collect(queue, lossMessages-len(got))...))
	}
}

func cancelAtOnce091(d *dialogue, queue string) (bodies []string) {
	c := d.client("guest")
	deliveries, err := c.ch.Consume(queue, "c", true, false, false, true, nil)
	d.must(errors.Join(err, c.ch.Cancel("c", false)))
	for m := range deliveries {
		bodies = append(bodies, string(m.Body))
	}
	return bodies
}

func readAll091(d *dialogue, queue string) (bodies []string) {
	h := d.open091()
	deliveries, err := h.ch.Consume(queue, "c", true, false, false, false, nil)
	d.must(err)
	for range lossMessages {
		bodies = append(bodies, string(within(d, deliveries).Body))
	}
	d.must(h.socket.Close())
	return bodies
}

func getFew091(d *dialogue, queue string) (bodies []string) {
	h := d.open091()
	for range lossFew {
		m, _, err := h.ch.Get(queue, true)
		d.must(err)
		bodies = append(bodies, string(m.Body))
	}
	d.must(h.socket.Close())
	return bodies
}

func readFew10(leave func(*dialogue, holder10) error) func(*dialogue, string) []string {
	return func(d *dialogue, queue string) (bodies []string) {
		h := d.receive10(queue, lossFew, amqp10.SenderSettleModeSettled.Ptr())
		for _, m := range h.held {
			bodies = append(bodies, string(m.GetData()))
		}
		d.must(leave(d, h))
		return bodies
	}
}

func readAllSTOMP(d *dialogue, queue string) (bodies []string) {
	c := d.stomp("guest")
	d.must(c.Do(stomptest.New("SUBSCRIBE", "id:c", "destination:/amq/queue/"+queue)))
	for range lossMessages {
		bodies = append(bodies, c.message().Body)
	}
	d.must(c.Conn.Close())
	return bodies
}

// A subscriber creates a queue for a key as one user. It returns the function with which another user reads that queue.
type subscriber func(d *dialogue, user, key string) (read func(user string) (bodies []string))

// deletedUser deletes a subscriber's user amid its messages, and creates one with the same or another name.
func deletedUser(name, successor string, subscribe subscriber) func(*dialogue) {
	return func(d *dialogue) {
		c, key := d.client("guest"), "k"+d.mark
		user := d.addUser("same")
		read := subscribe(d, user, key)
		for i := range lossMessages {
			if i == lossMessages/2 {
				status, err := d.call(d.ctx, http.MethodDelete, "users/"+user, nil)
				d.must(err)
				d.note("DELETE", "users/"+user, status)
			}
			_, err := c.publish("amq.topic", key, amqp.Publishing{Body: fmt.Append(nil, "m", i), DeliveryMode: amqp.Persistent})
			d.must(err)
		}
		d.note("after a user's deletion", name+", "+successor+" name", read(d.addUser(successor)))
	}
}

// addUser creates a user with all permissions, whose password is its name.
func (d *dialogue) addUser(name string) string {
	user := name + d.mark
	d.create("users/"+user, jsonObject{"password": user, "tags": ""})
	d.create("permissions/%2F/"+user, jsonObject{"configure": ".*", "write": ".*", "read": ".*"})
	return user
}

func offlineDevice(d *dialogue, user, key string) func(string) []string {
	connect := func(user string) *mqttClient {
		c, login := d.dialMQTT(), d.mqttLogin(user, "device")
		login.CleanStart = false
		login.Properties.SessionExpiryInterval = new(uint32(600))
		d.note("CONNECT", user, c.ask(login)[:len("CONNACK 00")])
		d.note("SUBSCRIBE", user, c.ask(mqttSubscription(key, 1)))
		return c
	}
	connect(user).ask(&packets.Disconnect{Properties: &packets.Properties{}})
	return func(user string) (bodies []string) {
		c, last := connect(user), mqttMessage(key, 1)
		c.ask(last)
		for m := c.message(); string(m.Payload) != string(last.Payload); m = c.message() {
			bodies = append(bodies, string(m.Payload))
			_, err := (&packets.Puback{PacketID: m.PacketID, Properties: &packets.Properties{}}).WriteTo(c.Conn)
			d.must(err)
		}
		c.ask(&packets.Disconnect{Properties: &packets.Properties{SessionExpiryInterval: new(uint32(0))}})
		return bodies
	}
}

func offlineSubscriber(d *dialogue, user, key string) func(string) []string {
	queue := d.later("queues", "q"+d.mark)
	connect := func(user string) *stompClient {
		c := d.stomp(user)
		f := stomptest.New("SUBSCRIBE", "id:c", "destination:/topic/"+key, "durable:true", "auto-delete:false", "x-queue-name:"+queue)
		d.must(c.Do(f))
		return c
	}
	d.must(connect(user).Do(stomptest.New("DISCONNECT")))
	d.client("guest").collect(queue, 0) // RabbitMQ may send the receipt before it has cancelled the consumer
	return func(user string) (bodies []string) {
		c := connect(user)
		d.must(c.Do(stomptest.Send("/topic/"+key, "last")))
		for m := c.message(); m.Body != "last"; m = c.message() {
			bodies = append(bodies, m.Body)
		}
		return bodies
	}
}

// busyWorker stays connected with unacknowledged deliveries, until the broker closes its connection.
func busyWorker(d *dialogue, user, key string) func(string) []string {
	c := d.client(user)
	queue := c.topicQueue("q", key)
	_, err := c.ch.Consume(queue, "c", false, false, false, false, nil)
	d.must(err)
	return func(user string) []string { return d.client(user).collect(queue, lossMessages) }
}
