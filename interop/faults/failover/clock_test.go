package failover

import (
	"context"
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/checker"
	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

// An older release continues cluster time from the last entry that it applied, so a follower that
// was behind leads with a late clock. The next leader of this version corrects the clock, and
// waiting messages expire early. This version must not have that lag. With -long, the releases are
// measured.
func TestAFollowerThatWasBehindDoesNotShortenATTL(t *testing.T) {
	limits := map[string]time.Duration{harness.Binary(t): 50 * time.Millisecond}
	if *long {
		for _, r := range upgrade.Releases(t) {
			limits[r.Binary(t)] = checker.ReleaseLag
		}
	}
	for binary, limit := range limits {
		early := earlyExpiry(t, binary)
		t.Logf("%s: the message expired %v early", binary, early)
		if early > limit {
			t.Errorf("the limit is %v", limit)
		}
	}
}

// earlyExpiry returns how early a message expires that node 2 stamps after it has followed with a
// delay. Node 2 runs binary. Node 3 runs this version, and leads last.
func earlyExpiry(t *testing.T, binary string) time.Duration {
	const ttl, delay = 3 * time.Second, 300 * time.Millisecond
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c := harness.Start(t, harness.Options{Nodes: 3, Binary: binary})
	defer c.Stop()
	if binary != harness.Binary(t) {
		must(c.Node(1).Replace(t.Context(), harness.Binary(t)))
		must(c.Node(3).Replace(t.Context(), harness.Binary(t)))
	}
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
		must(harness.Await(harness.Patience, func(ctx context.Context) error {
			if leader, _ := c.Leader(ctx, group); leader == id {
				return nil
			}
			_, err := c.Node(3).Command(ctx, "members", "transfer-leader", fmt.Sprint(group), fmt.Sprint(id))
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
	case <-time.After(harness.Patience):
		t.Fatal("the message did not expire")
	}
	return ttl - time.Since(sent)
}
