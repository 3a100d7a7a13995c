package standby

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os/exec"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// publishRouted binds the queue "routed" to amq.topic, and publishes messages that reach it only
// through that binding.
func publishRouted(t *testing.T, n *harness.Node, messages ...amqp.Publishing) {
	t.Helper()
	ch := channelTo(t, n, "/")
	if _, err := ch.QueueDeclare("routed", true, false, false, false, amqp.Table{"x-message-ttl": 1}); err != nil {
		t.Fatal(err)
	}
	if err := ch.QueueBind("routed", "orders.#", "amq.topic", false, nil); err != nil {
		t.Fatal(err)
	}
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	for _, m := range messages {
		c, err := ch.PublishWithDeferredConfirm("amq.topic", "orders.new", false, false, m)
		if err != nil || !c.Wait() {
			t.Fatal(err, "not confirmed")
		}
	}
}

func channelTo(t *testing.T, n *harness.Node, vhost string) *amqp.Channel {
	t.Helper()
	conn, err := amqp.DialConfig(n.URL(), amqp.Config{Vhost: vhost})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	return ch
}

// all gets every message from a queue.
func all(t *testing.T, ch *amqp.Channel, queue string) (list []amqp.Delivery) {
	t.Helper()
	for {
		d, ok, err := ch.Get(queue, true)
		if err != nil {
			t.Fatal(err)
		}
		if !ok {
			return list
		}
		list = append(list, d)
	}
}

// Unreplicated messages are stored in the quarantine unchanged and only once, whatever their
// original queues would do with them.
func TestTheLostTailGoesIntoAQuarantineOnceHoweverOftenItIsPutThere(t *testing.T) {
	p := harness.StartPair(t, harness.PairOptions{Args: []string{"--groups", "2"}})
	old, next := p.Source.Node(1), p.Standby.Node(1)
	put(t, old, "a", "b")
	if err := p.WaitCaughtUp(harness.Timeout); err != nil {
		t.Fatal(err)
	}
	p.CutLinks()
	put(t, old, "c", "d", "e")
	large := bytes.Repeat([]byte("large "), 500_000)
	publishRouted(t, old, amqp.Publishing{
		MessageId:     "f",
		Expiration:    "1",
		CorrelationId: "7",
		Headers:       amqp.Table{"kept": int32(5), "CC": []any{"elsewhere"}, "x-dedup-id": "one"},
		Body:          large,
	}, amqp.Publishing{MessageId: "g", Headers: amqp.Table{"x-dedup-id": "one"}, Body: []byte("g")})
	old.Kill9()
	if _, err := next.Promote(t.Context(), "promote"); err != nil {
		t.Fatal(err)
	}
	args := []string{"standby", "lost-tail", "--data", old.Data, "--admin-url", "http://" + next.Admin, "--amqp-url", next.URL(), "--into"}
	for _, want := range []string{"published 5 messages to vhost lost; 0 were", "published 0 messages to vhost lost; 5 were"} {
		if out := understudy(t, append(args, "lost")...); !strings.Contains(string(out), want) {
			t.Errorf("lost-tail says %q, want %q", out, want)
		}
	}
	ch := channelTo(t, next, "lost")
	var got []string
	for _, d := range all(t, ch, "work") {
		got = append(got, fmt.Sprintf("%s %s %v %v", d.MessageId, d.Body, d.Headers["x-lost-vhost"], d.Headers["x-lost-routing-key"]))
	}
	if strings.Join(got, ", ") != "c c / work, d d / work, e e / work" {
		t.Errorf("queue work has %v", got)
	}
	routed := all(t, ch, "routed")
	if len(routed) != 2 {
		t.Fatalf("queue routed has %d messages", len(routed))
	}
	d := routed[0]
	if d.MessageId != "f" || d.CorrelationId != "7" || d.Expiration != "" || !bytes.Equal(d.Body, large) || d.Exchange != "" {
		t.Errorf("message %q of %d bytes, expiration %q, exchange %q", d.MessageId, len(d.Body), d.Expiration, d.Exchange)
	}
	for name, want := range map[string]any{
		"kept":               int32(5),
		"x-lost-expiration":  "1",
		"x-lost-exchange":    "amq.topic",
		"x-lost-routing-key": "orders.new",
		"x-lost-CC":          []any{"elsewhere"},
		"x-lost-x-dedup-id":  "one",
	} {
		if fmt.Sprint(d.Headers[name]) != fmt.Sprint(want) {
			t.Errorf("header %s is %v, want %v", name, d.Headers[name], want)
		}
	}
	if n := len(all(t, channelTo(t, next, "/"), "work")); n != 2 {
		t.Errorf("the vhost that serves has %d messages, want the 2 from before the cut", n)
	}
}

// The tail has two queues, so the second one is declared while a publish is blocked.
func TestTheRecoveryOfALostTailFailsDuringAnAlarmAndResumesAfterIt(t *testing.T) {
	p := harness.StartPair(t, harness.PairOptions{Args: []string{"--groups", "1"}})
	old, next := p.Source.Node(1), p.Standby.Node(1)
	if err := p.WaitCaughtUp(harness.Timeout); err != nil {
		t.Fatal(err)
	}
	p.CutLinks()
	put(t, old, "a")
	publishRouted(t, old, amqp.Publishing{MessageId: "b"})
	old.Kill9()
	if _, err := next.Promote(t.Context(), "promote"); err != nil {
		t.Fatal(err)
	}
	requireFreeDisk := func(size int64) {
		if err := next.Put(t.Context(), "/api/node/alarm-limits", fmt.Sprintf(`{"disk_free_min":{"bytes":%d}}`, size)); err != nil {
			t.Fatal(err)
		}
	}
	requireFreeDisk(1 << 50)
	harness.Eventually(t, func(ctx context.Context) error {
		_, err := next.Do(ctx, "GET", "/api/health/checks/alarms", nil)
		if err == nil || !strings.Contains(err.Error(), "disk") {
			return fmt.Errorf("the health check reports no disk alarm: %v", err)
		}
		return nil
	})

	args := []string{
		"standby", "lost-tail", "--data", old.Data, "--into", "lost",
		"--admin-url", "http://" + next.Admin, "--amqp-url", next.URL(),
	}
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, harness.Binary(t), args...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "not confirmed within 30s; run the command again") {
		t.Fatalf("during the alarm, lost-tail ends with %v and prints %q; want a timeout that names the remedy", err, out)
	}

	requireFreeDisk(0)
	understudy(t, args...)
	ch := channelTo(t, next, "lost")
	for queue, id := range map[string]string{"work": "a", "routed": "b"} {
		if got := all(t, ch, queue); len(got) != 1 || got[0].MessageId != id {
			t.Errorf("queue %s has %v, want only message %s", queue, got, id)
		}
	}
}

func TestTheTailsMessagesTellTheVhostsOfOneGroupApart(t *testing.T) {
	p := harness.StartPair(t, harness.PairOptions{Args: []string{"--groups", "1"}})
	old, next := p.Source.Node(1), p.Standby.Node(1)
	understudy(t, "vhosts", "add", "orders", "--admin-url", "http://"+old.Admin)
	if err := p.WaitCaughtUp(harness.Timeout); err != nil {
		t.Fatal(err)
	}
	p.CutLinks()
	want := map[string]string{"a": "/", "b": "orders", "c": "/"}
	for _, id := range []string{"a", "b", "c"} { // the connections stay open
		ch := channelTo(t, old, want[id])
		if _, err := ch.QueueDeclare("work", true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		if err := ch.Confirm(false); err != nil {
			t.Fatal(err)
		}
		c, err := ch.PublishWithDeferredConfirm("", "work", false, false, amqp.Publishing{MessageId: id})
		if err != nil || !c.Wait() {
			t.Fatal(err, "not confirmed")
		}
	}
	old.Kill9()
	if _, err := next.Promote(t.Context(), "promote"); err != nil {
		t.Fatal(err)
	}
	args := []string{"standby", "lost-tail", "--data", old.Data, "--admin-url", "http://" + next.Admin, "--amqp-url", next.URL(), "--into"}
	understudy(t, append(args, "lost")...)
	got := map[string]string{}
	for _, d := range all(t, channelTo(t, next, "lost"), "work") {
		got[d.MessageId], _ = d.Headers["x-lost-vhost"].(string)
	}
	if !maps.Equal(got, want) {
		t.Errorf("vhosts by message %v, want %v", got, want)
	}
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, harness.Binary(t), append(args, "orders")...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "is used for something else") {
		t.Errorf("into a vhost that is in use: %v, %s", err, out)
	}
}
