package migrationtest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest/launch"
)

// delay is the time that the manual allows a new subscription.
const delay = 2 * time.Second

const route = "/api/migrations/%2F"

type broker struct {
	*node.Node
	t        *testing.T
	settings config.Config
	alarm    atomic.Bool // its memory is full
}

type scene struct {
	t           *testing.T
	there, here *broker
}

func simulate(t *testing.T, test func(*testing.T, *scene)) {
	t.Helper()
	nodetest.Simulate(t, func(t *testing.T) { test(t, &scene{t, startBroker(t), startBroker(t)}) })
}

func startBroker(t *testing.T, changes ...func(*config.Config)) *broker {
	b := &broker{t: t, settings: nodetest.Settings(t, 1)}
	addresses := nodetest.Addresses(t, 2)
	b.settings.AMQP = addresses[0]
	b.settings.Admin = addresses[1]
	for _, change := range changes {
		change(&b.settings)
	}
	b.start()
	return b
}

func (b *broker) start() {
	o := launch.Options(b.t, b.settings)
	o.Gauges = nodetest.FullMemoryWhile(b.alarm.Load)
	b.Node = nodetest.Start(b.t, node.Start, o)
	nodetest.Ready(b.t, b.Node)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (b *broker) uri() string { return "amqp://guest:guest@" + nodetest.Address(b, "amqp") }

func (b *broker) shows(path, text string) bool {
	_, body := nodetest.Ask(b.t, b, path)
	return strings.Contains(body, text)
}

func (b *broker) await(path, text string, shown bool) {
	b.t.Helper()
	nodetest.Eventually(b.t, fmt.Sprintf("%s has %s: %v", path, text, shown), func() bool { return b.shows(path, text) == shown })
}

// definition returns the body of a request that starts a migration.
func (s *scene) definition(x api.NewMigration) string {
	x.Accept = cmp.Or(x.Accept, ".*")
	x.From = s.there.uri()
	x.FromAdmin = "http://" + s.there.settings.Admin
	body, _ := json.Marshal(x)
	return string(body)
}

// begin starts a migration, and waits until it runs.
func (s *scene) begin(x api.NewMigration) {
	s.t.Helper()
	nodetest.Call(s.t, s.here, "PUT", route, s.definition(x), 204)
	s.here.await("/api/migrations", `"state":"running"`, true)
}

func (s *scene) move() { s.begin(api.NewMigration{Mode: api.MigrationMove}) }

func (s *scene) setMode(mode string) {
	s.t.Helper()
	nodetest.Call(s.t, s.here, "PUT", route, `{"mode":"`+mode+`"}`, 204)
}

func (s *scene) stop() {
	s.t.Helper()
	s.setMode(api.MigrationStop)
	s.here.await("/api/migrations", "vhost", false)
}

func (s *scene) status() api.Migration {
	s.t.Helper()
	var rows []api.Migration
	_, body := nodetest.Ask(s.t, s.here, "/api/migrations")
	if err := json.Unmarshal([]byte(body), &rows); err != nil || len(rows) != 1 {
		s.t.Fatalf("the migrations are %s", body)
	}
	return rows[0]
}

func (s *scene) bothWays(test func(a, b *broker)) {
	test(s.there, s.here)
	test(s.here, s.there)
}

// client is an application's connection.
type client struct {
	*amqp.Channel
	t    *testing.T
	conn *amqp.Connection
}

func (b *broker) client() *client { return b.clientIn("/") }

func (b *broker) clientIn(vhost string) *client {
	conn := nodetest.InVhost(b.t, b, vhost)
	ch, err := conn.Channel()
	must(b.t, err)
	must(b.t, ch.Confirm(false))
	return &client{ch, b.t, conn}
}

func (c *client) leave() { must(c.t, c.conn.Close()) }

func (c *client) durable(name string, arguments amqp.Table) *client {
	c.t.Helper()
	_, err := c.QueueDeclare(name, true, false, false, false, arguments)
	must(c.t, err)
	return c
}

func (c *client) temporary(name string, exclusive bool) string {
	c.t.Helper()
	q, err := c.QueueDeclare(name, false, !exclusive, exclusive, false, nil)
	must(c.t, err)
	return q.Name
}

func (c *client) bind(queue, exchange, key string) *client {
	c.t.Helper()
	must(c.t, c.QueueBind(queue, key, exchange, false, nil))
	return c
}

// fill publishes messages whose bodies count from 0.
func (c *client) fill(exchange, key string, n int) *client {
	c.t.Helper()
	for i := range n {
		confirm, err := c.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{Body: fmt.Append(nil, i)})
		must(c.t, err)
		if i == n-1 && !confirm.Wait() {
			c.t.Fatal("a message is refused")
		}
	}
	return c
}

// consume needs acknowledgements only if it has a prefetch.
func (c *client) consume(queue string, prefetch int) <-chan amqp.Delivery {
	c.t.Helper()
	must(c.t, c.Qos(prefetch, 0, false))
	in, err := c.Consume(queue, "", prefetch == 0, false, false, false, nil)
	must(c.t, err)
	return in
}

func (c *client) ready(queue string) int {
	c.t.Helper()
	q, err := c.QueueDeclarePassive(queue, true, false, false, false, nil)
	must(c.t, err)
	return q.Messages
}

func next(t *testing.T, in <-chan amqp.Delivery) amqp.Delivery {
	t.Helper()
	select {
	case d, open := <-in:
		if open {
			return d
		}
	case <-time.After(nodetest.Timeout):
	}
	t.Fatal("no message has arrived")
	return amqp.Delivery{}
}

// expect receives the messages of one call of fill, in order, and no others.
func expect(t *testing.T, in <-chan amqp.Delivery, exchange, key string, n int) {
	t.Helper()
	for i := range n {
		if d := next(t, in); string(d.Body) != fmt.Sprint(i) || d.Exchange != exchange || d.RoutingKey != key || len(d.Headers) > 0 {
			t.Fatalf("message %d is %s, from '%s' with key '%s' and headers %v", i, d.Body, d.Exchange, d.RoutingKey, d.Headers)
		}
	}
	select {
	case d := <-in:
		t.Fatalf("after %d messages came %q", n, d.Body)
	case <-time.After(delay):
	}
}
