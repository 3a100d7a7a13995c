//go:build interop

package bridges

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var many = flag.Int("messages", 1_000_000, "messages that are moved between clusters whose leaders are killed")

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// leader is the node that leads the first vhost's group.
func leader(t *testing.T, c *harness.Cluster) *harness.Node {
	t.Helper()
	var at *harness.Node
	harness.Eventually(t, func(ctx context.Context) error {
		groups, err := c.Running()[0].Groups(ctx)
		if err != nil {
			return err
		}
		id := groups[1].Leader
		if id == 0 || !c.Node(int(id)).Running() {
			return fmt.Errorf("group 1 has no leader: %+v", groups[1])
		}
		at = c.Node(int(id))
		return nil
	})
	return at
}

func TestAShovelLosesDuplicatesAndReordersNothingWhenLeadersAreKilled(t *testing.T) {
	from := harness.Start(t, harness.Options{Nodes: 3})
	to := harness.Start(t, harness.Options{Nodes: 3})
	source := broker{"http://" + from.Node(1).Admin, from.Node(1).URL()}
	source.queue(t, "q")
	broker{url: to.Node(1).URL()}.queue(t, "q")
	source.fill(t, "", "q", *many)
	uris := `["` + strings.Join(to.URLs(), `","`) + `"]`
	source.call(t, "PUT", "/api/parameters/shovel/%2F/s",
		`{"value":{"src-uri":"amqp://","src-queue":"q","dest-uri":`+uris+`,"dest-queue":"q","reconnect-delay":1}}`)
	for i, c := range []*harness.Cluster{from, to, from, to} {
		arrived := awaitReady(t, broker{url: to.Node(1).URL()}, "q", (i+1)**many/10)
		n := leader(t, c)
		n.Kill9()
		t.Logf("a leader is killed after %d messages", arrived)
		if arrived >= *many {
			t.Error("that is too late")
		}
		must(t, n.Start())
		must(t, c.WaitReady(time.Minute))
	}
	conn, err := amqp.Dial(to.Node(1).URL())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close() //nolint:errcheck // the test is over
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	in, err := ch.Consume("q", "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := range *many {
		select {
		case d := <-in:
			if d.MessageId != fmt.Sprint(i) {
				t.Fatalf("message %d is %s", i, d.MessageId)
			}
		case <-time.After(time.Minute):
			t.Fatalf("message %d has not come: %s", i, source.call(t, "GET", "/api/shovels", ""))
		}
	}
	// The shovel keeps the order, so a duplicate would arrive before this message.
	source.call(t, "POST", "/api/exchanges/%2F/amq.default/publish",
		`{"routing_key":"q","properties":{"message_id":"last"},"payload":"","payload_encoding":"string"}`)
	select {
	case d := <-in:
		if d.MessageId != "last" {
			t.Errorf("%s has come once more", d.MessageId)
		}
	case <-time.After(time.Minute):
		t.Error("the last message has not come")
	}
}
