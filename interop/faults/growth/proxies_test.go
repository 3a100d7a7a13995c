package growth

import (
	"context"
	"fmt"
	"os"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/encrypted"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// openChannel connects to a node, and declares the queue "q" on a channel with confirms.
func openChannel(t *testing.T, n *harness.Node, properties amqp.Table) *amqp.Channel {
	t.Helper()
	conn, err := amqp.DialConfig(n.URL(), amqp.Config{Properties: properties})
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(t, err)
	_, err = ch.QueueDeclare("q", true, false, false, false, nil)
	must(t, err)
	must(t, ch.Confirm(false))
	return ch
}

func publishConfirmed(t *testing.T, ch *amqp.Channel, body string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{Body: []byte(body)})
	must(t, err)
	if ok, err := confirm.WaitContext(ctx); !ok {
		t.Fatalf("%q is not confirmed: %v", body, err)
	}
}

// consumeSome starts a consumer of "q", and returns its first deliveries.
func consumeSome(t *testing.T, ch *amqp.Channel, count int) (list []amqp.Delivery) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	deliveries, err := ch.Consume("q", "consumer", false, false, false, false, nil)
	must(t, err)
	for len(list) < count && ctx.Err() == nil {
		select {
		case d, ok := <-deliveries:
			if list = append(list, d); !ok {
				t.Fatal("the consumer has ended")
			}
		case <-ctx.Done():
			t.Fatalf("%d of %d messages have arrived", len(list), count)
		}
	}
	return list
}

func openFiles(t *testing.T, n *harness.Node) int {
	t.Helper()
	list, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.Pid()))
	must(t, err)
	return len(list)
}

// The leader's CPU time is measured by TestTheLeadersCPUWithClientsAtAProxy in interop/bench.
func TestAProxyHasTheClientsSocketsAndNoBodies(t *testing.T) {
	t.Parallel()
	const marker = "a body that only replicas store"
	nodes, clients := 1, 100
	if *long {
		nodes = 3
		clients = 1000
	}
	c, proxies := harness.StartWithProxies(t, harness.Options{Nodes: nodes, Args: []string{"--groups", "1"}}, 1)
	before := map[int]int{}
	for _, n := range c.Running() {
		before[n.ID] = openFiles(t, n)
	}
	var last *amqp.Channel
	for range clients {
		last = openChannel(t, proxies[0], nil)
		publishConfirmed(t, last, marker)
	}
	for _, d := range consumeSome(t, last, clients) {
		if string(d.Body) != marker {
			t.Fatalf("got %q", d.Body)
		}
	}
	for _, n := range c.Running() {
		proxy, stores := n == proxies[0], false
		if more := openFiles(t, n) - before[n.ID]; more > clients/2 != proxy {
			t.Errorf("node %d has %d more open files with %d clients at the proxy", n.ID, more, clients)
		}
		for _, f := range encrypted.Files(t, n.Data, marker) {
			stores = stores || f.Marked
		}
		if stores == proxy {
			t.Errorf("node %d has the bodies on its disk: %v", n.ID, stores)
		}
	}
}

func TestSessionsOfAKilledProxyResumeWithTheirTags(t *testing.T) {
	t.Parallel()
	const held = 5
	c, proxies := harness.StartWithProxies(t, harness.Options{Args: []string{"--groups", "1"}}, 2)
	session := func() amqp.Table { return amqp.Table{"x-session-id": "worker", "x-session-expiry": "300"} }
	ch := openChannel(t, proxies[0], session())
	for i := range held + 2 {
		publishConfirmed(t, ch, fmt.Sprint(i))
	}
	first := consumeSome(t, ch, held+2)
	must(t, first[1].Ack(true))
	must(t, ch.Qos(0, 0, false)) // the acknowledgement is applied
	for i, next := range []*harness.Node{proxies[1], c.Node(1)} {
		proxies[i].Kill9()
		ch = openChannel(t, next, session())
		for k, d := range consumeSome(t, ch, held) {
			if was := first[k+2]; d.DeliveryTag != was.DeliveryTag || string(d.Body) != string(was.Body) || !d.Redelivered {
				t.Fatalf("node %d delivers %q with tag %d, not %q with tag %d again",
					next.ID, d.Body, d.DeliveryTag, was.Body, was.DeliveryTag)
			}
		}
	}
	must(t, ch.Ack(first[held+1].DeliveryTag, true))
	harness.Eventually(t, func(ctx context.Context) error {
		q, err := c.Node(1).Queue(ctx, "q")
		if err == nil && q.Messages > 0 {
			err = fmt.Errorf("the queue has %d messages", q.Messages)
		}
		return err
	})
}
