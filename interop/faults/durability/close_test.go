package durability

import (
	"errors"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/rawlink"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// receivers each get a message from a queue, and return a function that acknowledges the message
// and closes the connection, but not the channel or link before it.
var receivers = map[string]func(t *testing.T, url, queue string) (finish func() error){
	"0-9-1": func(t *testing.T, url, queue string) func() error {
		conn, err := amqp.Dial(url)
		must(t, err)
		ch, err := conn.Channel()
		must(t, err)
		m, _, err := ch.Get(queue, false)
		must(t, err)
		return func() error { return errors.Join(m.Ack(false), conn.Close()) }
	},
	"1.0": func(t *testing.T, url, queue string) func() error {
		conn, err := rawlink.Dial(url) // go-amqp does not wait for the broker's close
		must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		must(t, conn.Consume(queue, 1))
		m, err := conn.Next()
		must(t, err)
		return func() error {
			conn.Ack(m.Tag, false)
			return conn.Leave()
		}
	},
}

// receiveOne fills a queue for each protocol with one message, which its receiver then holds.
func receiveOne(t *testing.T, url string) map[string]func() error {
	ch, finish := channel(t, url), map[string]func() error{}
	for protocol, receive := range receivers {
		_, err := ch.QueueDeclare(protocol, true, false, false, false, nil)
		must(t, err)
		confirm, err := ch.PublishWithDeferredConfirm("", protocol, false, false, amqp.Publishing{Body: []byte("m")})
		must(t, err)
		if !confirm.Wait() {
			t.Fatal("the message is not confirmed")
		}
		finish[protocol] = receive(t, url, protocol)
	}
	return finish
}

func TestAcknowledgementsBeforeACleanCloseSurviveKill9(t *testing.T) {
	cluster := harness.Start(t, harness.Options{})
	n := cluster.Node(1)
	for _, finish := range receiveOne(t, n.URL()) {
		must(t, finish())
	}
	n.Kill9()
	must(t, n.Start(), cluster.WaitReady(harness.Timeout))
	ch := channel(t, n.URL())
	for protocol := range receivers {
		if _, found, err := ch.Get(protocol, true); found || err != nil {
			t.Errorf("AMQP %s: redelivered %v, %v", protocol, found, err)
		}
	}
}

func TestACloseIsNotCleanWithoutAQuorum(t *testing.T) {
	cluster := harness.Start(t, harness.Options{Nodes: 3})
	finishes := receiveOne(t, cluster.Node(1).URL())
	cluster.Node(2).Kill9()
	cluster.Node(3).Kill9()
	clean := make(chan string, len(finishes))
	for protocol, finish := range finishes {
		go func() {
			if finish() != nil {
				protocol = ""
			}
			clean <- protocol
		}()
	}
	for range finishes {
		if protocol := <-clean; protocol != "" {
			t.Errorf("AMQP %s: the close succeeded, although the acknowledgement is on no majority", protocol)
		}
	}
}
