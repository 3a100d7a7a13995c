//go:build interop

package fidelity

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a vhost of either broker.
type site struct {
	node   *harness.Node // of RabbitMQ, only the addresses are set
	vhost  string
	server *harness.RabbitMQ // nil for Understudy
}

func understudy(t *testing.T, args ...string) site {
	return site{node: harness.StartNode(t, harness.Options{Args: args, FrontEnds: true}), vhost: "/"}
}

// withEachRabbitMQ runs a subtest for each version that can be installed.
func withEachRabbitMQ(t *testing.T, test func(t *testing.T, rabbit site)) {
	plugins := []string{
		"rabbitmq_mqtt", "rabbitmq_consistent_hash_exchange", "rabbitmq_shovel_management", "rabbitmq_federation_management",
	}
	for _, version := range []string{"RabbitMQ3", "RabbitMQ4"} {
		t.Run(version, func(t *testing.T) {
			mqtt := loopback.Addresses(t, 1)[0]
			config := "mqtt.listeners.tcp.1 = " + mqtt + "\n"
			var r *harness.RabbitMQ
			if version == "RabbitMQ3" {
				r = harness.StartConfiguredRabbitMQ3(t, config, plugins...)
			} else {
				r = harness.StartConfiguredRabbitMQs(t, []string{config}, plugins...)[0]
			}
			rabbit := rabbitSite(t, r)
			rabbit.node.MQTT = mqtt
			test(t, rabbit)
		})
	}
}

func rabbitSite(t *testing.T, r *harness.RabbitMQ) site {
	address, err := url.Parse(r.URL)
	must(t, err)
	harness.Eventually(t, func(context.Context) error { // RabbitMQ 3 opens this port after that of its API
		conn, err := amqp.Dial(r.URL)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return site{node: &harness.Node{Admin: strings.TrimPrefix(r.Admin, "http://"), AMQP: address.Host}, vhost: "/", server: r}
}

func (s site) crashAndRestart(t *testing.T) {
	s.node.Kill9()
	must(t, s.node.Start())
	must(t, s.node.WaitReady(t.Context()))
}

func (s site) admin() string { return "http://" + s.node.Admin }

func (s site) uri(user string) string {
	return fmt.Sprintf("amqp://%s:%[1]s@%s/%s", user, s.node.AMQP, url.PathEscape(s.vhost))
}

// call sends a request to the HTTP API. VHOST in the path stands for the site's vhost.
func (s site) call(t *testing.T, method, path, body string) string {
	t.Helper()
	path = "/api/" + strings.ReplaceAll(path, "VHOST", url.PathEscape(s.vhost))
	text, err := s.node.Do(context.WithoutCancel(t.Context()), method, path, strings.NewReader(body))
	must(t, err)
	return string(text)
}

// newVhost returns a new vhost of the same broker, which the users guest and app may use.
func (s site) newVhost(t *testing.T, name string) site {
	s.vhost = name
	must(t, harness.MakeVhost(s.admin(), name))
	s.call(t, "PUT", "users/app", `{"password":"app","tags":""}`)
	s.call(t, "PUT", "permissions/VHOST/app", `{"configure":".*","write":".*","read":".*"}`)
	return s
}

// run runs a command against the site's node.
func (s site) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := s.node.Command(t.Context(), args...)
	must(t, err)
	return out
}

func command(t *testing.T, args ...string) *exec.Cmd {
	return exec.CommandContext(t.Context(), harness.Binary(t), args...)
}

// channel is a channel in confirm mode whose failures end the test.
type channel struct {
	*amqp.Channel
	t *testing.T
}

func (s site) open(t *testing.T, user string) channel {
	t.Helper()
	conn, err := amqp.Dial(s.uri(user))
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(t, err)
	must(t, ch.Confirm(false))
	return channel{ch, t}
}

// declare declares a durable queue, and binds it with pairs of an exchange and a key.
func (c channel) declare(queue string, arguments amqp.Table, bindings ...string) {
	c.t.Helper()
	_, err := c.QueueDeclare(queue, true, false, false, false, arguments)
	must(c.t, err)
	for i := 0; i < len(bindings); i += 2 {
		must(c.t, c.QueueBind(queue, bindings[i+1], bindings[i], false, nil))
	}
}

// send publishes a message, and reports whether it was confirmed.
func (c channel) send(exchange, key string, m amqp.Publishing) bool {
	confirm, err := c.PublishWithDeferredConfirm(exchange, key, false, false, m)
	return err == nil && confirm.Wait()
}

func (c channel) length(queue string) int {
	c.t.Helper()
	q, err := c.QueueDeclarePassive(queue, true, false, false, false, nil)
	must(c.t, err)
	return q.Messages
}

func (c channel) awaitLength(queue string, want int) {
	c.t.Helper()
	must(c.t, harness.Await(2*harness.Timeout, func(context.Context) error {
		if n := c.length(queue); n != want {
			return fmt.Errorf("queue %s has %d messages, want %d", queue, n, want)
		}
		return nil
	}))
}

// take waits until a queue has exactly n messages, and returns them unsettled. Understudy adds their lifetimes.
func (c channel) take(queue string, n int) (list []amqp.Delivery) {
	c.t.Helper()
	c.awaitLength(queue, n)
	in, err := c.Consume(queue, queue, false, false, false, false, amqp.Table{"x-bridge-mover": true})
	must(c.t, err)
	for range n {
		select {
		case d := <-in:
			list = append(list, d)
		case <-time.After(harness.Timeout):
			c.t.Fatalf("queue %s has delivered %d of %d messages", queue, len(list), n)
		}
	}
	must(c.t, c.Cancel(queue, false))
	return list
}

// get waits for a queue's next message.
func (c channel) get(queue string) (d amqp.Delivery) {
	c.t.Helper()
	harness.Eventually(c.t, func(context.Context) (err error) {
		var ok bool
		if d, ok, err = c.Get(queue, false); err == nil && !ok {
			return fmt.Errorf("queue %s is empty", queue)
		}
		return err
	})
	return d
}
