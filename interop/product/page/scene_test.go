package page

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// nasty is a name that runs a script if a page treats it as markup.
const nasty = `<img src=x onerror=alert(1)>`

// scene is a broker with test data: queues with backlogs, a stuck consumer, and names that contain
// markup.
type scene struct {
	t    testing.TB
	node *harness.Node
}

const held = 7 // messages that the stuck consumer has

func play(t testing.TB, node *harness.Node) *scene {
	t.Helper()
	s := &scene{t, node}
	s.put("/api/users/"+escape(nasty), `{"password":"p","tags":"monitoring"}`)
	s.put("/api/permissions/%2F/"+escape(nasty), `{"configure":".*","write":".*","read":".*"}`)
	s.put("/api/users/manager", `{"password":"p","tags":"management"}`)
	s.put("/api/permissions/%2F/manager", `{"configure":"","write":"","read":".*"}`)
	s.put("/api/vhosts/elsewhere", "")
	ch := s.connect("billing-worker", nil)
	s.declare(ch, "billing", nil)
	s.publish(ch, "billing", 20)
	if err := ch.Qos(held, 0, false); err != nil {
		t.Fatal(err)
	}
	if _, err := ch.Consume("billing", "stuck", false, false, false, false, nil); err != nil { // the deliveries are never acknowledged
		t.Fatal(err)
	}
	s.put("/api/policies/%2F/"+escape(nasty), `{"pattern":"^events$","definition":{"max-age":"7D"}}`)
	s.put("/api/user-limits/"+escape(nasty)+"/max-channels", `{"value":100}`)
	s.declare(ch, "events", amqp.Table{"x-queue-type": "stream"})
	s.publish(ch, "events", 3)
	s.declare(ch, "..", nil) // browsers normalise this name away in a URL path
	other := s.connect(nasty, amqp.Table{"x-session-id": nasty})
	s.declare(other, nasty, amqp.Table{"x-max-length": 1000, "x-dead-letter-exchange": nasty})
	if err := errors.Join(other.ExchangeDeclare(nasty, "fanout", true, false, false, false, nil),
		other.QueueBind(nasty, nasty, nasty, false, nil)); err != nil {
		t.Fatal(err)
	}
	s.put("/api/operator-policies/%2F/"+escape(nasty), `{"pattern":"^none$","definition":{"max-length":9}}`)
	s.put("/api/topic-permissions/%2F/"+escape(nasty), `{"exchange":"amq.topic","write":"^orders","read":".*"}`)
	s.put("/api/parameters/shovel/%2F/"+escape(nasty),
		`{"value":{"src-uri":"amqp://","src-queue":"inbox","dest-uri":"amqp://","dest-queue":"archive"}}`)
	s.put("/api/parameters/federation-upstream/%2F/"+escape(nasty), `{"value":{"uri":"amqp:///elsewhere","max-hops":2}}`)
	s.publish(other, nasty, 30)
	if _, ok, err := other.Get(nasty, false); !ok || err != nil {
		t.Fatal(ok, err)
	}
	return s
}

func escape(name string) string { // escapes every special character, as a browser does
	var b strings.Builder
	for _, c := range []byte(name) {
		fmt.Fprintf(&b, "%%%02X", c)
	}
	return b.String()
}

func (s *scene) put(path, body string) {
	s.t.Helper()
	s.call("PUT", path, body)
}

func (s *scene) call(method, path, body string) string {
	s.t.Helper()
	answer, err := s.node.Do(context.Background(), method, path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	return string(answer)
}

// connect opens a channel of a client that names itself; it ends with the test.
func (s *scene) connect(name string, more amqp.Table) *amqp.Channel {
	s.t.Helper()
	properties := amqp.Table{"connection_name": name, "product": nasty}
	for key, value := range more {
		properties[key] = value
	}
	url := strings.Replace(s.node.URL(), "guest:guest", escape(nasty)+":p", 1)
	conn, err := amqp.DialConfig(url, amqp.Config{Properties: properties})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		s.t.Fatal(err)
	}
	return ch
}

func (s *scene) declare(ch *amqp.Channel, name string, args amqp.Table) {
	s.t.Helper()
	if _, err := ch.QueueDeclare(name, true, false, false, false, args); err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) publish(ch *amqp.Channel, queue string, count int) {
	s.t.Helper()
	for i := range count {
		m := amqp.Publishing{Body: fmt.Appendf(nil, "%s number %d", nasty, i), ContentType: "text/plain", Headers: amqp.Table{nasty: nasty}}
		if err := ch.PublishWithContext(context.Background(), "", queue, false, false, m); err != nil {
			s.t.Fatal(err)
		}
	}
}
