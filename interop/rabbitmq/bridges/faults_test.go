//go:build interop

package bridges

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const prefetch = 200

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// await waits until count reaches minimum, and returns it. It times out only if the count stops
// growing.
func await(t *testing.T, what string, minimum int, count func() int) (n int) {
	t.Helper()
	for n < minimum {
		before := n
		harness.Eventually(t, func(context.Context) error {
			if n = count(); n <= before {
				return fmt.Errorf("%s: %d of %d", what, n, minimum)
			}
			return nil
		})
	}
	return n
}

// awaitReady waits until a queue has the given number of messages at least.
func awaitReady(t *testing.T, b broker, queue string, minimum int) int {
	t.Helper()
	ch := b.channel(t)
	return await(t, "messages in "+queue, minimum, func() int {
		q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
		must(t, err)
		return q.Messages
	})
}

// startBoth starts a RabbitMQ and a node. To RabbitMQ a slash at the end of a URL is a vhost
// without a name.
func startBoth(t *testing.T, plugins ...string) (process *harness.RabbitMQ, node *harness.Node, rabbit, ours broker) {
	process, node = harness.StartRabbitMQs(t, 1, plugins...)[0], harness.Start(t, harness.Options{}).Node(1)
	return process, node, broker{process.Admin, strings.TrimSuffix(process.URL, "/")}, broker{"http://" + node.Admin,
		strings.TrimSuffix(node.URL(), "/")}
}

// RabbitMQ's queues are quorum queues: a classic one that is killed forgets acknowledgements, far
// more than a prefetch.
func TestAShovelLosesNothingWhenRabbitMQOrItsOwnNodeIsKilled(t *testing.T) {
	const n = 30_000
	process, node, rabbit, ours := startBoth(t)
	kills := map[string]func(){
		"RabbitMQ": func() {
			process.Kill9()
			process.Start()
		},
		"node": func() {
			node.Kill9()
			must(t, node.Start())
			must(t, node.WaitReady(t.Context()))
		},
	}
	ways := map[string][2]broker{"from": {rabbit, ours}, "to": {ours, rabbit}}
	// All are declared before any is filled: a quorum queue that is a moment old when RabbitMQ 3.10 is
	// killed may never answer again.
	for victim := range kills {
		for way, ends := range ways {
			for _, b := range ends {
				b.call(t, "PUT", "/api/queues/%2F/"+way+"-"+victim, `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
			}
		}
	}
	for victim := range kills {
		for way, ends := range ways {
			ends[0].fill(t, "", way+"-"+victim, n)
		}
	}
	for victim, kill := range kills {
		for way, ends := range ways {
			q, uri := way+"-"+victim, map[broker]string{rabbit: rabbit.url, ours: "amqp://"}
			ours.call(t, "PUT", "/api/parameters/shovel/%2F/s", fmt.Sprintf(
				`{"value":{"src-uri":%q,"src-queue":%q,"dest-uri":%q,"dest-queue":%[2]q,"reconnect-delay":1,"src-prefetch-count":%[4]d}}`, uri[ends[0]], q, uri[ends[1]], prefetch))
			arrived := awaitReady(t, ends[1], q, n/10)
			kill()
			copies := ends[1].take(t, q, n)
			t.Logf("%s RabbitMQ, %s killed after %d of %d messages: %d copies", way, victim, arrived, n, copies)
			if arrived >= n ||
				copies > prefetch {
				t.Error("too late, or too many")
			}
		}
	}
}

// application is a queue with a publisher and a consumer, each of which can be moved to another
// broker.
type application struct {
	t         *testing.T
	queue     string
	published int // confirmed publishes; owned by the publisher while it runs

	mu     sync.Mutex
	seen   map[string]bool
	copies int
}

// work does something again and again on a channel, until stop is called.
func (a *application) work(ch *amqp.Channel, pause time.Duration, step func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(a.t.Context())
	ended := make(chan error, 1)
	go func() {
		var err error
		for ; err == nil && ctx.Err() == nil; time.Sleep(pause) {
			err = step(ctx)
		}
		ended <- errors.Join(err, ch.Close())
	}()
	return func() {
		cancel()
		must(a.t, <-ended)
	}
}

func (a *application) publish(b broker) (stop func()) {
	ch := b.channel(a.t)
	must(a.t, ch.Confirm(false))
	return a.work(ch, 5*time.Millisecond, func(context.Context) error {
		confirm, err := ch.PublishWithDeferredConfirm("", a.queue, false, false, amqp.Publishing{
			DeliveryMode: 2,
			MessageId:    fmt.Sprint(a.published),
		})
		if err != nil || !confirm.Wait() {
			return fmt.Errorf("message %d is not confirmed: %w", a.published, err)
		}
		a.published++
		return nil
	})
}

func (a *application) consume(b broker, pause time.Duration) (stop func()) {
	ch := b.channel(a.t)
	must(a.t, ch.Qos(100, 0, false))
	in, err := ch.Consume(a.queue, "", false, false, false, false, nil)
	must(a.t, err)
	return a.work(ch, pause, func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return nil
		case d := <-in:
			a.mu.Lock()
			defer a.mu.Unlock()
			if a.seen[d.MessageId] {
				a.copies++
			}
			a.seen[d.MessageId] = true
			return d.Ack(false)
		}
	})
}

func (a *application) consumed() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.seen)
}

func TestApplicationsAtWorkMoveInOneAtATimeThoughFollowIsKilled(t *testing.T) {
	const waiting = 50_000 // messages in each queue
	_, _, rabbit, ours := startBoth(t)
	all := []*application{{queue: "orders"}, {queue: "bills"}}
	var stopPublisher, stopConsumer [2]func()
	for i, a := range all {
		a.t = t
		a.published = waiting
		a.seen = map[string]bool{}
		rabbit.queue(t, a.queue)
		rabbit.fill(t, "", a.queue, waiting)
		stopPublisher[i], stopConsumer[i] = a.publish(rabbit), a.consume(rabbit, 5*time.Millisecond)
	}
	ours.call(t, "POST", "/api/definitions", rabbit.call(t, "GET", "/api/definitions", ""))
	follow := func() *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), harness.Binary(t), "migrate", "follow", "--accept-not-carried=.*",
			"--from", rabbit.url, "--from-admin", rabbit.admin,
			"--to", ours.url, "--admin-url", ours.admin, "--prefetch", fmt.Sprint(prefetch))
		must(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() })
		return cmd
	}
	following := follow()
	for i, a := range all {
		stopConsumer[i]()
		stopConsumer[i] = a.consume(ours, 0)
		if n := await(t, a.queue, waiting/2, a.consumed); i == 0 {
			must(t, following.Process.Kill())
			if n >= waiting {
				t.Error("follow is killed too late")
			}
			follow()
		}
		stopPublisher[i]()
		stopPublisher[i] = a.publish(ours)
		await(t, a.queue, waiting, a.consumed)
	}
	for i, a := range all {
		stopPublisher[i]()
		await(t, a.queue, a.published, a.consumed)
		stopConsumer[i]()
		t.Logf("%s: %d messages, %d copies", a.queue, a.published, a.copies)
	}
	if copies := all[0].copies + all[1].copies; copies > prefetch {
		t.Errorf("%d copies, and the prefetch is %d", copies, prefetch)
	}
}

func TestAnExportWithAShovelTwoUpstreamsASetAndAPolicyWorksAndComesBackOut(t *testing.T) {
	_, _, rabbit, ours := startBoth(t, "rabbitmq_shovel", "rabbitmq_federation")
	upstreams := []string{"north", "south"}
	for _, name := range upstreams {
		must(t, harness.MakeVhost(rabbit.admin, name))
		rabbit.call(t, "PUT", "/api/exchanges/"+name+"/x", `{"type":"fanout","durable":true}`)
		rabbit.call(t, "PUT", "/api/parameters/federation-upstream/%2F/"+name, `{"value":{"uri":"`+rabbit.url+"/"+name+`"}}`)
	}
	rabbit.queue(t, "in")
	rabbit.queue(t, "out")
	rabbit.call(t, "PUT", "/api/exchanges/%2F/x", `{"type":"fanout","durable":true}`)
	rabbit.call(t, "POST", "/api/bindings/%2F/e/x/q/in", `{}`)
	rabbit.call(t, "PUT", "/api/parameters/federation-upstream-set/%2F/both", `{"value":[{"upstream":"north"},{"upstream":"south"}]}`)
	rabbit.call(t, "PUT", "/api/parameters/shovel/%2F/on",
		`{"value":{"src-uri":"amqp://","src-queue":"in","dest-uri":"amqp://","dest-queue":"out"}}`)
	rabbit.call(t, "PUT", "/api/policies/%2F/fed",
		`{"pattern":"^x$","apply-to":"exchanges","definition":{"federation-upstream-set":"both"}}`)
	export := rabbit.call(t, "GET", "/api/definitions", "")
	rabbit.call(t, "DELETE", "/api/policies/%2F/fed", "") // the policy has moved to Understudy
	ours.call(t, "POST", "/api/definitions", export)
	await(t, "links that run", len(upstreams), func() int {
		return strings.Count(ours.call(t, "GET", "/api/federation-links", ""), `"running"`)
	})
	for _, name := range upstreams {
		broker{url: rabbit.url + "/" + name}.fill(t, "x", "", 100)
		if copies := ours.take(t, "out", 100); copies > 0 {
			t.Errorf("%d copies from %s", copies, name)
		}
	}
	bridges := func(text string) (lines []string) {
		var file struct{ Parameters, Policies []any }
		must(t, json.Unmarshal([]byte(text), &file))
		for _, x := range slices.Concat(file.Parameters, file.Policies) {
			lines = append(lines, fmt.Sprint(x))
		}
		slices.Sort(lines)
		return lines
	}
	if given, back := bridges(export), bridges(ours.call(t, "GET", "/api/definitions", "")); len(given) != 5 || !slices.Equal(given, back) {
		t.Errorf("imported\n%q\nexported\n%q", given, back)
	}
}
