package tracing

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/spans"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// parent is the trace context that the tests' publisher sends along.
const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

// collect starts the OpenTelemetry Collector's receiver. It returns the store of received spans,
// and the arguments that make a node export to it.
func collect(t *testing.T) (r *spans.Receiver, args []string) {
	t.Helper()
	r, _, web := startCollector(t)
	return r, []string{"--otlp-endpoint", web}
}

// client is a connection with one channel, in confirm mode.
type client struct {
	*testing.T
	c  *amqp.Connection
	ch *amqp.Channel
}

func dial(t *testing.T, n *harness.Node, properties amqp.Table) *client {
	t.Helper()
	c, err := amqp.DialConfig(n.URL(), amqp.Config{Properties: properties})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	ch, err := c.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		t.Fatal(err)
	}
	return &client{t, c, ch}
}

func (x *client) declare(queue string, args amqp.Table) {
	x.Helper()
	if _, err := x.ch.QueueDeclare(queue, true, false, false, false, args); err != nil {
		x.Fatal(err)
	}
}

// publish publishes a traced message and waits for its confirm.
func (x *client) publish(queue, id, expiration string) {
	x.Helper()
	confirm, err := x.ch.PublishWithDeferredConfirm("", queue, true, false,
		amqp.Publishing{MessageId: id, Expiration: expiration, Headers: amqp.Table{"traceparent": parent}})
	if err != nil {
		x.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(x.Context(), harness.Timeout)
	defer cancel()
	if ok, err := confirm.WaitContext(ctx); err != nil || !ok {
		x.Fatalf("confirm %v, %v", ok, err)
	}
}

func (x *client) consume(queue string) <-chan amqp.Delivery {
	x.Helper()
	list, err := x.ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		x.Fatal(err)
	}
	return list
}

func next(t *testing.T, list <-chan amqp.Delivery) amqp.Delivery {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	select {
	case d, ok := <-list:
		if !ok {
			t.Fatal("the consumer is over")
		}
		return d
	case <-ctx.Done():
		t.Fatal("no delivery")
		return amqp.Delivery{}
	}
}

// find waits for a span with the name for which holds returns true.
func find(t *testing.T, r *spans.Receiver, name string, holds func(*spans.Span) bool) (found spans.Span) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	all, err := r.Await(ctx, func(all []spans.Span) bool {
		i := slices.IndexFunc(all, func(s spans.Span) bool { return s.Name == name && holds(&s) })
		if i >= 0 {
			found = all[i]
		}
		return i >= 0
	})
	if err != nil {
		t.Fatalf("no such span %s among\n%s", name, spans.Tree(all))
	}
	return found
}

// attempt returns a predicate for find that matches the n-th delivery attempt.
func attempt(n string) func(*spans.Span) bool {
	return func(s *spans.Span) bool { return s.Text("understudy.attempt") == n }
}

func any(*spans.Span) bool { return true }

// of counts the spans of a name.
func of(r *spans.Receiver, name string) (n int) {
	for _, s := range r.Spans() {
		n += strings.Count(s.Name+"\n", name+"\n")
	}
	return n
}

// leads returns the node that leads a queue's group, and another one.
func leads(t *testing.T, c *harness.Cluster) (leader, other *harness.Node) {
	t.Helper()
	group, err := c.BusiestGroup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	id, _, err := c.WaitLeader(group, harness.Timeout)
	if err != nil {
		t.Fatal(err)
	}
	return c.Node(id), c.Node(id%len(c.Members()) + 1)
}
