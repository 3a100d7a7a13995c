//go:build interop

package migration

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestWithRabbitMQ4(t *testing.T) { testAll(t, harness.StartRabbitMQ4(t)) }

func TestWithRabbitMQ3(t *testing.T) { testAll(t, harness.StartRabbitMQ3(t)) }

func testAll(t *testing.T, rabbit *harness.RabbitMQ) {
	b := brokers{rabbit, harness.StartNode(t, harness.Options{})}
	t.Run("a trial takes nothing", b.trialTakesNothing)
	t.Run("applications move in random orders", b.applicationsMove)
	t.Run("interruptions lose nothing", b.interruptionsLoseNothing)
	t.Run("an expiring queue outlasts a busy consumer", b.expiringQueueOutlastsABusyConsumer)
	t.Run("clients that are not carried move together", b.clientsMoveTogether)
	t.Run("publishers move before a subscriber that unbinds", b.publishersMoveBeforeASubscriberThatUnbinds)
	t.Run("a job gains no expiration", b.jobGainsNoExpiration)
	t.Run("an auto-delete queue outlasts a kill", b.autoDeleteQueueOutlastsAKill)
	t.Run("an auto-delete queue outlasts a restart", b.autoDeleteQueueOutlastsARestart)
	t.Run("an auto-delete queue outlasts a change of mode", b.autoDeleteQueueOutlastsAModeChange)
	t.Run("an auto-delete exchange outlasts a stop", b.autoDeleteExchangeOutlastsAStop)
	t.Run("an auto-delete queue stays for its publishers", b.autoDeleteQueueStaysForItsPublishers)
}

type brokers struct {
	rabbit *harness.RabbitMQ
	node   *harness.Node
}

// pair is a vhost at both brokers.
type pair struct {
	brokers
	t           testing.TB
	vhost       string
	there, here string // AMQP URIs
}

func (b brokers) pair(t testing.TB, vhost string) *pair {
	p := &pair{b, t, vhost, b.rabbit.URL + vhost, b.node.URL() + vhost}
	p.must(harness.MakeVhost(b.rabbit.Admin, vhost))
	p.must(harness.MakeVhost("http://"+b.node.Admin, vhost))
	t.Cleanup(func() {
		if t.Failed() {
			status, _ := b.node.Command(context.Background(), "migrate", "status", "--vhosts", vhost)
			t.Log(status)
		}
	})
	return p
}

func (p *pair) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// migrate runs a subcommand of `understudy migrate` for the vhost.
func (p *pair) migrate(verb string, flags ...string) string {
	p.t.Helper()
	if verb == "start" {
		flags = append(flags, "--accept-not-carried=.*")
	}
	if verb == "try" || verb == "start" {
		flags = append(flags, "--from", p.rabbit.URL, "--from-admin", p.rabbit.Admin)
	}
	out, err := p.node.Command(p.t.Context(), append([]string{"migrate", verb, "--vhosts", p.vhost}, flags...)...)
	p.must(err)
	return out
}

func (p *pair) askRabbitMQ(method, path, body string) string {
	p.t.Helper()
	admin := &harness.Node{Admin: strings.TrimPrefix(p.rabbit.Admin, "http://")}
	text, err := admin.Do(p.t.Context(), method, path, strings.NewReader(body))
	p.must(err)
	return string(text)
}

func (p *pair) importDefinitions() {
	p.t.Helper()
	path := "/api/definitions/" + p.vhost
	_, err := p.node.Do(p.t.Context(), "POST", path, strings.NewReader(p.askRabbitMQ("GET", path, "")))
	p.must(err)
}

// awaitNoOwnQueues waits until the migration has left nothing at RabbitMQ.
func (p *pair) awaitNoOwnQueues() {
	p.t.Helper()
	harness.Eventually(p.t, func(context.Context) error {
		if names := p.askRabbitMQ("GET", "/api/queues/"+p.vhost+"?columns=name", ""); strings.Contains(names, "understudy") {
			return fmt.Errorf("RabbitMQ has the queues %s", names)
		}
		return nil
	})
}

// connected calls use with a channel in confirm mode, and then closes its connection.
func connected(uri string, use func(*amqp.Channel) error) error {
	conn, err := amqp.Dial(uri)
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	if err := ch.Confirm(false); err != nil {
		return err
	}
	return use(ch)
}

// declare declares a durable queue with one binding.
func (p *pair) declare(uri, queue, exchange, key string, arguments amqp.Table) {
	p.t.Helper()
	p.must(connected(uri, func(ch *amqp.Channel) error {
		if _, err := ch.QueueDeclare(queue, true, false, false, false, arguments); err != nil {
			return err
		}
		return ch.QueueBind(queue, key, exchange, false, nil)
	}))
}

// fill publishes persistent messages to amq.direct. Their ids count from 0.
func (p *pair) fill(uri, key string, n int) {
	p.t.Helper()
	p.must(connected(uri, func(ch *amqp.Channel) (err error) {
		confirms := make([]*amqp.DeferredConfirmation, n)
		for i := range confirms {
			m := amqp.Publishing{MessageId: fmt.Sprint(i), DeliveryMode: amqp.Persistent, Body: make([]byte, 256)}
			if confirms[i], err = ch.PublishWithDeferredConfirm("amq.direct", key, false, false, m); err != nil {
				return err
			}
		}
		for _, confirm := range confirms {
			if !confirm.Wait() {
				return errRefused
			}
		}
		return nil
	}))
}

// awaitLength waits until a queue has an acceptable number of ready messages, and returns it.
func (p *pair) awaitLength(uri, queue string, accept func(int) bool) int {
	p.t.Helper()
	var q amqp.Queue
	p.must(harness.Await(5*harness.Timeout, func(context.Context) error {
		return connected(uri, func(ch *amqp.Channel) (err error) {
			if q, err = ch.QueueDeclarePassive(queue, true, false, false, false, nil); err == nil && !accept(q.Messages) {
				return fmt.Errorf("queue %s at %s has %d messages", queue, uri, q.Messages)
			}
			return err
		})
	}))
	return q.Messages
}

func exactly(want int) func(int) bool { return func(n int) bool { return n == want } }

// take consumes n messages, and returns how many of them differ.
func (p *pair) take(uri, queue string, n int) int {
	p.t.Helper()
	ids := map[string]bool{}
	p.must(connected(uri, func(ch *amqp.Channel) error {
		in, err := ch.Consume(queue, "", true, false, false, false, nil)
		for i := 0; i < n && err == nil; i++ {
			var d amqp.Delivery
			d, err = receive(in)
			ids[d.MessageId] = true
		}
		return err
	}))
	return len(ids)
}
