package cases

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

// This test always starts its own node, even if the others run against RabbitMQ, whose disk alarm
// depends on its configuration.
func TestDeclareOnAFullDiskIsRefusedAndDoesNotHappenLater(t *testing.T) {
	n := harness.Start(t, harness.Options{}).Node(1)
	dial := func() (*client, error) {
		f, err := rawclient.DialFrames(n.URL(), rawclient.Handshake{Properties: table{"capabilities": table{"connection.blocked": true}}})
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { _ = f.Close() })
		c := &client{f, t}
		c.open(1)
		return c, nil
	}
	publisher, err := dial()
	must(t, err)
	declarer, err := dial()
	must(t, err)
	publisher.call(1, "queue.declare-ok", "queue.declare", "before", false, true)
	publisher.confirming()
	room, err := n.FullDisk()
	must(t, err)
	const full = "connection.close 320 CONNECTION_FORCED - node cannot accept commands for the vhost: node is read-only: "
	published, confirmed, end := publisher.publishUntilRefused("before")
	closed := strings.HasPrefix(end.String(), full) && strings.Contains(end.String(), "disk is full")
	if !closed && end.String() != "connection.blocked low on disk" { // the disk alarm may precede the failed publish
		t.Errorf("publish %d: got %s", confirmed+1, end)
	}
	declarer.call(1, full, "queue.declare", "refused", false, true)
	if _, err := dial(); err == nil || !strings.Contains(err.Error(), "disk is full") {
		t.Errorf("another connection: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	if n.Ready(ctx) {
		t.Error("the node says that it serves clients")
	}
	if text, err := n.Do(ctx, "GET", "/api/problems", nil); !strings.Contains(string(text), `"id":"read-only"`) {
		t.Errorf("its problems are %s, %v", text, err)
	}
	room()
	must(t, n.WaitReady(ctx))
	c, err := dial()
	must(t, err)
	c.refused("404 NOT_FOUND - no queue 'refused'", "queue.declare", "refused", true)
	if got := c.ready("before"); got < confirmed || got > published {
		t.Errorf("the queue has %d messages; %d were published and %d confirmed", got, published, confirmed)
	}
	c.call(1, "queue.declare-ok", "queue.declare", "refused", false, true)
}

// publishUntilRefused publishes a MiB at a time. It returns the numbers of published and confirmed
// messages, and the event that came instead of a confirm.
//
// A publish that the node accepts just before it finds the disk full gets no reply until there is
// space. Only the next publish is refused, so an empty one follows whenever a confirm is late.
func (c *client) publishUntilRefused(queue string) (published, confirmed uint64, end *event) {
	c.t.Helper()
	large := strings.Repeat("b", 1<<20)
	lastConfirm := time.Now()
	for time.Since(lastConfirm) < harness.Timeout {
		if confirmed == published {
			c.publish("", queue, large)
			published++
		}
		switch e := c.nextWithin(time.Second); {
		case e == nil:
			c.publish("", queue, "")
			published++
		case e.Name == "basic.ack":
			confirmed = e.Number(0)
			lastConfirm = time.Now()
		default:
			return published, confirmed, e
		}
	}
	c.t.Fatalf("publishes %d to %d were neither confirmed nor refused", confirmed+1, published)
	return published, confirmed, nil
}

// nextWithin returns the next event, or nil if none arrives before the timeout.
func (c *client) nextWithin(timeout time.Duration) *event {
	c.t.Helper()
	usual := c.Timeout
	c.Timeout = timeout
	e, err := c.Next()
	c.Timeout = usual
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	must(c.t, err)
	return e
}
