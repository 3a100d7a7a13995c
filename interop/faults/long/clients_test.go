package long

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// crowd is a set of clients that reconnect to the next node as soon as they lose their connection.
// Each consumes from its own queue, and publishes one message to it on every connect.
type crowd struct {
	urls     []string
	wait     sync.WaitGroup
	ctx      context.Context
	up       atomic.Int64
	received atomic.Int64
	refused  atomic.Int64 // valid logins that were refused
	mu       sync.Mutex
	last     error
}

func (c *crowd) live(i int) {
	for at := i; c.ctx.Err() == nil; at++ {
		if err := c.session(i, c.urls[at%len(c.urls)]); err != nil {
			c.mu.Lock()
			c.last = err
			c.mu.Unlock()
			if errors.Is(err, amqp.ErrCredentials) {
				c.refused.Add(1)
			}
			time.Sleep(100 * time.Millisecond) // the reconnect delay of a typical library
		}
	}
}

// session runs one connection until it ends. It returns an error only if the set-up failed.
func (c *crowd) session(i int, url string) error {
	conn, err := amqp.Dial(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	q, err := ch.QueueDeclare(fmt.Sprint("client-", i), true, false, false, false, nil)
	if err != nil {
		return err
	}
	messages, err := ch.Consume(q.Name, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	if err := ch.Publish("", q.Name, false, false, amqp.Publishing{Body: []byte("here")}); err != nil {
		return err
	}
	c.up.Add(1)
	defer c.up.Add(-1)
	for {
		select {
		case m, ok := <-messages:
			if !ok {
				return nil
			}
			if err := m.Ack(false); err == nil {
				c.received.Add(1)
			}
		case <-c.ctx.Done():
			return nil
		}
	}
}

// all waits until n clients are connected, and the count of received messages has grown by n from
// before.
func (c *crowd) all(t *testing.T, n int64, before int64, what string) {
	t.Helper()
	begin := time.Now()
	must(t, harness.Await(timeout, func(context.Context) error {
		if up, got := c.up.Load(), c.received.Load()-before; up < n || got < n {
			c.mu.Lock()
			defer c.mu.Unlock()
			return fmt.Errorf("%s: %d of %d clients are there, %d messages came (last error: %w)", what, up, n, got, c.last)
		}
		return nil
	}))
	t.Logf("%s: %d clients are there after %.1f s", what, n, time.Since(begin).Seconds())
}

// The clients of a dead node all reconnect at once. No valid login may be refused, however many are
// waiting to be checked.
func TestThousandsOfClientsComeBackAtOnce(t *testing.T) {
	clients := int64(scaled(6000))
	cluster := harness.Start(t, harness.Options{Nodes: 3, Direct: true})
	ctx, stop := context.WithCancel(t.Context())
	c := &crowd{urls: cluster.URLs(), ctx: ctx}
	for i := range clients {
		c.wait.Go(func() { c.live(int(i)) })
	}
	defer c.wait.Wait()
	defer stop()
	c.all(t, clients, 0, "at first")

	// Only the third of the clients that lose their connection will receive a new message.
	before := c.received.Load() - clients + clients/3
	cluster.Node(1).Kill9()
	c.all(t, clients, before, "a node was killed")
	must(t, cluster.Node(1).Start())
	must(t, cluster.WaitReady(timeout))

	before = c.received.Load() - clients + clients/3
	drain, done := context.WithTimeout(t.Context(), timeout)
	defer done()
	if code, err := cluster.Node(2).Terminate(drain); err != nil || code != 0 {
		t.Errorf("a node with clients was stopped: exit code %d, %v", code, err)
	}
	c.all(t, clients, before, "a node was stopped")
	if n := c.refused.Load(); n > 0 {
		t.Errorf("%d right logins were refused", n)
	}
}
