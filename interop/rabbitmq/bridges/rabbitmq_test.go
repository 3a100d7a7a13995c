//go:build interop

package bridges

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const messages = 5000

// broker holds the addresses of Understudy or of RabbitMQ.
type broker struct {
	admin, url string
}

func (b broker) call(t *testing.T, method, path, body string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, b.admin+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close() //nolint:errcheck // the body has been read
	text, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode >= 300 {
		t.Fatalf("%s %s: %d %s, %v", method, path, answer.StatusCode, text, err)
	}
	return string(text)
}

func (b broker) channel(t *testing.T) *amqp.Channel {
	t.Helper()
	conn, err := amqp.Dial(b.url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	return ch
}

// fill publishes numbered messages to an exchange, confirmed.
func (b broker) fill(t *testing.T, exchange, key string, n int) {
	t.Helper()
	ch := b.channel(t)
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	confirmed := ch.NotifyPublish(make(chan amqp.Confirmation, n))
	for i := range n {
		if err := ch.Publish(exchange, key, false, false, amqp.Publishing{
			DeliveryMode: 2,
			MessageId:    fmt.Sprint(i),
			Headers:      amqp.Table{"n": int64(i)},
		}); err != nil {
			t.Fatal(err)
		}
	}
	for range n {
		if c := <-confirmed; !c.Ack {
			t.Fatal("a message is refused")
		}
	}
}

func (b broker) queue(t *testing.T, name string) {
	t.Helper()
	if _, err := b.channel(t).QueueDeclare(name, true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
}

// take consumes until each of n messages has come, and returns how many came more than once.
func (b broker) take(t *testing.T, queue string, n int) (copies int) {
	t.Helper()
	ch := b.channel(t)
	defer ch.Close() //nolint:errcheck // later messages go to other consumers
	in, err := ch.Consume(queue, "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for len(seen) < n {
		select {
		case d, open := <-in:
			if !open {
				t.Fatalf("%s: the consumer has ended with %d of %d messages", queue, len(seen), n)
			}
			if seen[d.MessageId] {
				copies++
			}
			seen[d.MessageId] = true
		case <-time.After(2 * time.Minute):
			t.Fatalf("%s: only %d of %d messages have come", queue, len(seen), n)
		}
	}
	return copies
}

func TestWithRabbitMQ(t *testing.T) {
	_, _, rabbit, ours := startBoth(t, "rabbitmq_shovel", "rabbitmq_shovel_management",
		"rabbitmq_federation", "rabbitmq_federation_management", "rabbitmq_amqp1_0")
	for name, protocol := range map[string]string{
		"0-9-1": `"src-queue":"from 0-9-1","dest-queue":"to 0-9-1"`,
		"1.0":   `"src-protocol":"amqp10","src-address":"/amq/queue/from 1.0","dest-queue":"to 1.0"`,
	} {
		t.Run("from it over "+name, func(t *testing.T) {
			rabbit.queue(t, "from "+name)
			ours.queue(t, "to "+name)
			rabbit.fill(t, "", "from "+name, messages)
			ours.call(t, "PUT", "/api/parameters/shovel/%2F/"+name,
				`{"value":{"src-uri":"`+rabbit.url+`","dest-uri":"amqp://",`+protocol+`}}`)
			if copies := ours.take(t, "to "+name, messages); copies > 0 {
				t.Errorf("%d copies, and nothing has failed", copies)
			}
			ours.call(t, "DELETE", "/api/parameters/shovel/%2F/"+name, "")
		})
	}
	t.Run("to it", func(t *testing.T) {
		ours.queue(t, "back")
		ours.fill(t, "", "back", messages)
		ours.call(t, "PUT", "/api/parameters/shovel/%2F/out",
			`{"value":{"src-uri":"amqp://","src-queue":"back","dest-uri":"`+rabbit.url+
				`","dest-queue":"here","src-delete-after":"queue-length"}}`)
		harness.Eventually(t, func(context.Context) error {
			if text := ours.call(t, "GET", "/api/parameters/shovel", ""); strings.TrimSpace(text) != "[]" {
				return fmt.Errorf("the shovel is not done: %s", ours.call(t, "GET", "/api/shovels", ""))
			}
			return nil
		})
		if copies := rabbit.take(t, "here", messages); copies > 0 {
			t.Errorf("%d copies, and nothing has failed", copies)
		}
	})
	t.Run("followed until it can be stopped", func(t *testing.T) { follows(t, rabbit, ours) })
	t.Run("its shovel to us", func(t *testing.T) {
		ours.queue(t, "theirs")
		rabbit.queue(t, "from")
		rabbit.fill(t, "", "from", messages)
		rabbit.call(t, "PUT", "/api/parameters/shovel/%2F/s",
			`{"value":{"src-uri":"amqp://","src-queue":"from","dest-uri":"`+ours.url+`","dest-queue":"theirs"}}`)
		ours.take(t, "theirs", messages)
	})
	t.Run("exchanges federated both ways", func(t *testing.T) { federates(t, rabbit, ours) })
}

// federates has each broker federate an exchange from the other, the second one by definitions that
// the first has exported.
func federates(t *testing.T, rabbit, ours broker) {
	for _, b := range []broker{rabbit, ours} {
		ch := b.channel(t)
		if err := ch.ExchangeDeclare("x", "topic", true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		b.queue(t, "fed")
		if err := ch.QueueBind("fed", "k.#", "x", false, nil); err != nil {
			t.Fatal(err)
		}
	}
	rabbit.call(t, "PUT", "/api/parameters/federation-upstream/%2F/other", `{"value":{"uri":"`+ours.url+`","reconnect-delay":1}}`)
	rabbit.call(t, "PUT", "/api/parameters/federation-upstream-set/%2F/set", `{"value":[{"upstream":"other"}]}`)
	rabbit.call(t, "PUT", "/api/policies/%2F/fed",
		`{"pattern":"^x$","apply-to":"exchanges","definition":{"federation-upstream-set":"set"}}`)
	var file map[string]json.RawMessage
	if err := json.Unmarshal([]byte(rabbit.call(t, "GET", "/api/definitions", "")), &file); err != nil {
		t.Fatal(err)
	}
	moved := strings.ReplaceAll(string(file["parameters"]), ours.url, rabbit.url) // point the upstream at the other broker
	ours.call(t, "POST", "/api/definitions", `{"parameters":`+moved+`,"policies":`+string(file["policies"])+`}`)
	var given []any
	if err := json.Unmarshal(file["parameters"], &given); err != nil {
		t.Fatal(err)
	}
	var back struct{ Parameters, Policies []any }
	if err := json.Unmarshal([]byte(ours.call(t, "GET", "/api/definitions", "")), &back); err != nil ||
		len(back.Parameters) != len(given) || len(back.Policies) != 1 {
		t.Errorf("exported again: %+v, %v", back, err)
	}
	for _, b := range []broker{rabbit, ours} {
		harness.Eventually(t, func(context.Context) error {
			if text := b.call(t, "GET", "/api/federation-links", ""); !strings.Contains(text, `"running"`) {
				return fmt.Errorf("%s", text)
			}
			return nil
		})
	}
	rabbit.fill(t, "x", "k.a", 100)
	for _, b := range []broker{rabbit, ours} {
		if copies := b.take(t, "fed", 100); copies > 0 {
			t.Errorf("%d copies from RabbitMQ", copies)
		}
	}
	ours.fill(t, "x", "k.b", 100)
	for _, b := range []broker{rabbit, ours} {
		if copies := b.take(t, "fed", 100); copies > 0 {
			t.Errorf("%d copies from us", copies)
		}
	}
}

func follows(t *testing.T, rabbit, ours broker) {
	ours.queue(t, "moving")
	t.Run("filled", func(t *testing.T) { // the publishers disconnect when the subtest ends
		rabbit.queue(t, "moving")
		rabbit.fill(t, "", "moving", messages)
	})
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	defer stop()
	said, err := exec.CommandContext(ctx, harness.Binary(t), "migrate", "follow", "--accept-not-carried=.*",
		"--finish", "--from", rabbit.url, "--from-admin", rabbit.admin,
		"--to", ours.url, "--admin-url", ours.admin).CombinedOutput()
	if err != nil || !strings.Contains(string(said), fmt.Sprint(messages, " messages moved. RabbitMQ is empty")) {
		t.Fatalf("%v\n%s", err, said)
	}
	if copies := ours.take(t, "moving", messages); copies > 0 {
		t.Errorf("%d copies, and nothing has failed", copies)
	}
}
