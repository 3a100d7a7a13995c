package upgrade

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// traffic publishes numbered messages to two queues and consumes one of them. The other queue keeps
// its messages through every restart.
type traffic struct {
	next      atomic.Int64
	confirms  atomic.Int64
	confirmed sync.Map
	consumed  sync.Map
}

// startTraffic connects a client to each node.
func startTraffic(t *testing.T, c *harness.Cluster) (l *traffic, stop func()) {
	ch := channelOf(t, c.Node(1))
	for _, queue := range []string{"consumed", "kept"} {
		_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
		must(t, err)
		must(t, ch.QueueBind(queue, "", "amq.fanout", false, nil))
	}
	l = new(traffic)
	var clients sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	for _, n := range c.Members() {
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				l.through(ctx, n)
			}
		})
	}
	return l, func() {
		cancel()
		clients.Wait()
	}
}

// check requires every confirmed message in both queues.
func (l *traffic) check(t *testing.T, n *harness.Node) {
	ch := channelOf(t, n)
	l.checkAllArrive(t, ch, "consumed", &l.consumed)
	l.checkAllArrive(t, ch, "kept", &sync.Map{})
}

// through publishes and consumes through one node until the connection fails or ctx ends.
func (l *traffic) through(ctx context.Context, n *harness.Node) {
	conn, err := amqp.Dial(n.URL())
	if err != nil {
		return
	}
	defer func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) }()
	ch, err := conn.Channel()
	for ; err == nil && ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
		body := strconv.FormatInt(l.next.Add(1), 10)
		if err = publish(ch, "amq.fanout", "", amqp.Publishing{Body: []byte(body)}); err == nil {
			l.confirmed.Store(body, true)
			l.confirms.Add(1)
			_, err = take(ch, "consumed", &l.consumed)
		}
	}
}

// take records and acknowledges one message, and reports whether the queue had one.
func take(ch *amqp.Channel, queue string, seen *sync.Map) (bool, error) {
	d, ok, err := ch.Get(queue, false)
	if err != nil || !ok {
		return false, err
	}
	seen.Store(string(d.Body), true)
	return true, d.Ack(false)
}

func (l *traffic) awaitProgress(t *testing.T) {
	t.Helper()
	want := l.confirms.Load() + 30
	harness.Eventually(t, func(context.Context) error {
		if got := l.confirms.Load(); got < want {
			return fmt.Errorf("%d confirms, want %d", got, want)
		}
		return nil
	})
}

// checkAllArrive empties a queue and fails the test if a confirmed message never arrives.
func (l *traffic) checkAllArrive(t *testing.T, ch *amqp.Channel, queue string, seen *sync.Map) {
	t.Helper()
	deliveries, err := ch.Consume(queue, "", true, false, false, false, nil)
	must(t, err)
	timeout := time.After(harness.Timeout)
	for body := range l.confirmed.Range {
		for _, ok := seen.Load(body); !ok; _, ok = seen.Load(body) {
			select {
			case d := <-deliveries:
				seen.Store(string(d.Body), true)
			case <-timeout:
				t.Fatalf("queue %s has lost the confirmed message %s", queue, body)
			}
		}
	}
}

func channelOf(t *testing.T, n *harness.Node) *amqp.Channel {
	t.Helper()
	conn, err := amqp.Dial(n.URL())
	must(t, err)
	t.Cleanup(func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) })
	ch, err := conn.Channel()
	must(t, err)
	return ch
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// awaitAllRunning waits until a node's status counts all three nodes as running, whatever their
// releases.
func awaitAllRunning(t *testing.T, n *harness.Node) {
	harness.Eventually(t, func(ctx context.Context) error {
		var s struct{ Quorum struct{ Tolerates int } }
		if err := n.Get(ctx, "/api/status", &s); err != nil || s.Quorum.Tolerates == 1 {
			return err
		}
		return fmt.Errorf("node %d does not see all nodes running", n.ID)
	})
}

func TestThreeNodesOfTheLastReleaseRollForwardBackAndForwardUnderLoad(t *testing.T) {
	r := Previous(t)
	old, now := r.Binary(t), harness.Binary(t)
	c := harness.Start(t, harness.Options{Nodes: 3, Direct: true, Binary: old})
	l, stop := startTraffic(t, c)
	defer stop()
	l.awaitProgress(t)
	for _, binary := range []string{now, old, now} {
		for _, n := range c.Members() {
			roll(t, binary, n)
			l.awaitProgress(t)
			if binary == now {
				awaitAllRunning(t, n)
			}
		}
	}
	must(t, finalize(c.Node(1)))
	l.awaitProgress(t)
	stop()
	l.check(t, c.Node(2))
}

// finalize raises the cluster's feature level to that of its nodes.
func finalize(n *harness.Node) error {
	return harness.Await(harness.Timeout, func(ctx context.Context) error {
		_, err := n.Do(ctx, "POST", "/api/upgrade/finish", nil)
		return err
	})
}
