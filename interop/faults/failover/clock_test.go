package failover

import (
	"context"
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// If a follower that was behind continued cluster time from the last entry that it applied, it would lead with a late
// clock. The next leader would correct that, and waiting messages would expire early.
func TestAFollowerThatWasBehindDoesNotShortenATTL(t *testing.T) {
	if early := earlyExpiry(t); early > 50*time.Millisecond {
		t.Errorf("the message expired %v early", early)
	}
}

// earlyExpiry returns how early a message expires that node 2 stamps after it has followed with a
// delay. Node 3 leads last.
func earlyExpiry(t *testing.T) time.Duration {
	const ttl, delay = 3 * time.Second, 300 * time.Millisecond
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c := harness.Start(t, harness.Options{Nodes: 3})
	defer c.Stop()
	conn, err := amqp.Dial(c.Node(1).URL())
	must(err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(err)
	must(ch.Confirm(false))
	for name, arguments := range map[string]amqp.Table{
		"filler": nil, "dead": nil,
		"aged": {"x-message-ttl": ttl.Milliseconds(), "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"},
	} {
		_, err = ch.QueueDeclare(name, true, false, false, false, arguments)
		must(err)
	}
	dead, err := ch.Consume("dead", "", true, false, false, false, nil)
	must(err)
	publish := func(queue string) {
		confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{})
		must(err)
		if !confirm.Wait() {
			t.Fatalf("a publish to %s was refused", queue)
		}
	}
	for range 20 {
		publish("filler")
	}
	group, err := c.BusiestGroup(t.Context())
	must(err)
	lead := func(id int) {
		must(harness.Await(harness.Timeout, func(ctx context.Context) error {
			if leader, _ := c.Leader(ctx, group); leader == id {
				return nil
			}
			_, err := c.Node(3).Command(ctx, "nodes", "transfer-leader", fmt.Sprint(group), fmt.Sprint(id))
			return fmt.Errorf("node %d does not lead yet: %v", id, err)
		}))
	}
	lead(1)
	c.Delay(1, 2, delay)
	publish("filler")
	lead(2)
	c.Heal()
	sent := time.Now()
	publish("aged")
	lead(3)
	select {
	case d := <-dead:
		if d.Headers["x-death"] == nil {
			t.Fatal("the consumer was closed before the message expired")
		}
	case <-time.After(harness.Timeout):
		t.Fatal("the message did not expire")
	}
	return ttl - time.Since(sent)
}
