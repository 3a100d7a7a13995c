package standby

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openChannel returns a channel with a prefetch, on a connection of its own.
func openChannel(t *testing.T, n *harness.Node, vhost string) *amqp.Channel {
	t.Helper()
	conn, err := amqp.DialConfig(n.URL(), amqp.Config{Vhost: vhost})
	must(t, err)
	t.Cleanup(func() { drop(conn) })
	ch, err := conn.Channel()
	must(t, err)
	must(t, ch.Qos(prefetch, 0, false))
	return ch
}

func declare(t *testing.T, ch *amqp.Channel, queueType string, names ...string) {
	t.Helper()
	for _, name := range names {
		_, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": queueType})
		must(t, err)
	}
}

// receiver10 attaches an AMQP 1.0 receiver to a queue, or to a stream from its first message on.
func receiver10(ctx context.Context, address, queue string, stream bool) (*amqp10.Conn, *amqp10.Receiver, error) {
	conn, err := amqp10.Dial(ctx, "amqp://guest:guest@"+address, nil)
	if err != nil {
		return nil, nil, err
	}
	options := &amqp10.ReceiverOptions{Credit: prefetch}
	if stream {
		options.Filters = []amqp10.LinkFilter{amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, amqp10.Symbol("first"))}
	}
	var r *amqp10.Receiver
	s, err := conn.NewSession(ctx, nil)
	if err == nil {
		r, err = s.NewReceiver(ctx, "/queues/"+queue, options)
	}
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	return conn, r, nil
}

// exit is one way in which a message leaves the broker. The message is published with the routing
// key; receive blocks until the body has arrived.
type exit struct {
	name, key string
	receive   func() (body string, err error)
}

func consumerExit(t *testing.T, ch *amqp.Channel, name, queue string, noAck bool) exit {
	t.Helper()
	in, err := ch.Consume(queue, "", noAck, false, false, false, nil)
	must(t, err)
	return exit{name, queue, func() (string, error) { return string((<-in).Body), nil }}
}

func receiverExit(t *testing.T, n *harness.Node, name, queue string, stream bool) exit {
	t.Helper()
	conn, r, err := receiver10(t.Context(), n.AMQP, queue, stream)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return exit{name, queue, func() (string, error) {
		m, err := r.Receive(t.Context(), nil)
		if err != nil {
			return "", err
		}
		return string(m.GetData()), nil
	}}
}

// httpExit repeats a request to the admin API until the answer has a message.
func httpExit(t *testing.T, n *harness.Node, name, queue, method, verb, request string) exit {
	return exit{name, queue, func() (body string, err error) {
		err = harness.Await(harness.Patience, func(context.Context) error {
			b, err := n.Do(t.Context(), method, "/api/queues/%2F/"+queue+"/"+verb, strings.NewReader(request))
			_, payload, found := strings.Cut(string(b), `"payload":`)
			if !found {
				return fmt.Errorf("no message in %q: %w", b, err)
			}
			return json.NewDecoder(strings.NewReader(payload)).Decode(&body)
		})
		return body, err
	}}
}

func replyExit(t *testing.T, n *harness.Node) exit {
	t.Helper()
	const replyTo = "amq.rabbitmq.reply-to"
	ch := openChannel(t, n, "/")
	declare(t, ch, "classic", "requests")
	requests, err := ch.Consume("requests", "", true, false, false, false, nil)
	must(t, err)
	x := consumerExit(t, ch, "direct reply-to", replyTo, true)
	must(t, ch.PublishWithContext(t.Context(), "", "requests", false, false, amqp.Publishing{ReplyTo: replyTo}))
	x.key = (<-requests).ReplyTo
	return x
}

// shovelExit shovels into the vhost "plain", which does not wait for the standby.
func shovelExit(t *testing.T, n *harness.Node) exit {
	t.Helper()
	ch := openChannel(t, n, "plain")
	declare(t, ch, "classic", "shovelled")
	must(t, n.Put(t.Context(), "/api/parameters/shovel/%2F/out",
		`{"value":{"src-uri":"amqp://","src-queue":"shovelled","dest-uri":"amqp:///plain","dest-queue":"shovelled"}}`))
	until(t, "the shovel runs", func(ctx context.Context) error {
		var shovels []struct{ State string }
		if err := n.Get(ctx, "/api/shovels", &shovels); err != nil || len(shovels) != 1 || shovels[0].State != "running" {
			return fmt.Errorf("%+v: %w", shovels, err)
		}
		return nil
	})
	return consumerExit(t, ch, "shovel", "shovelled", false)
}

func everyExit(t *testing.T, n *harness.Node) []exit {
	t.Helper()
	ch := openChannel(t, n, "/")
	declare(t, ch, "quorum", "acked", "got", "http", "peeked", "amqp10")
	declare(t, ch, "classic", "unacked", "shovelled")
	declare(t, ch, "stream", "stream", "stream10", "peeked-stream")
	return []exit{
		consumerExit(t, openChannel(t, n, "/"), "consumer", "acked", false),
		consumerExit(t, openChannel(t, n, "/"), "no-ack consumer", "unacked", true),
		consumerExit(t, openChannel(t, n, "/"), "stream reader", "stream", false),
		receiverExit(t, n, "AMQP 1.0 receiver", "amqp10", false),
		receiverExit(t, n, "AMQP 1.0 stream reader", "stream10", true),
		httpExit(t, n, "HTTP get", "http", "POST", "get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`),
		httpExit(t, n, "HTTP peek", "peeked", "GET", "messages", ""),
		httpExit(t, n, "HTTP peek at a stream", "peeked-stream", "GET", "messages", ""),
		replyExit(t, n),
		shovelExit(t, n),
		{"basic.get", "got", func() (string, error) {
			for {
				if d, ok, err := ch.Get("got", false); ok || err != nil {
					return string(d.Body), err
				}
			}
		}},
	}
}

func TestWithSyncNoMessageLeavesTheBrokerBeforeTheStandbyHasIt(t *testing.T) {
	t.Parallel()
	p := harness.StartPair(t, harness.PairOptions{Args: []string{"--groups", "1"}})
	n := p.Source.Node(1)
	must(t, harness.MakeVhost("http://"+n.Admin, "plain"))
	exits := everyExit(t, n)
	plain := openChannel(t, n, "plain")
	declare(t, plain, "stream", "other")
	other := consumerExit(t, plain, "a vhost without sync", "other", false)
	must(t, p.RequireSync(t.Context(), "block"))
	publisher := openChannel(t, n, "/")

	p.CutLinks()
	for _, x := range exits {
		must(t, publisher.PublishWithContext(t.Context(), "", x.key, false, false, amqp.Publishing{Body: []byte(x.name)}))
	}
	arrived := make(chan string, len(exits))
	var receivers sync.WaitGroup
	for _, x := range exits {
		receivers.Go(func() {
			if body, err := x.receive(); body != x.name || err != nil {
				arrived <- fmt.Sprintf("%s: got %q, %v", x.name, body, err)
				return
			}
			arrived <- ""
		})
	}
	must(t, plain.PublishWithContext(t.Context(), "", other.key, false, false, amqp.Publishing{Body: []byte("free")}))
	if body, _ := other.receive(); body != "free" {
		t.Errorf("a vhost without sync got %q", body)
	}
	time.Sleep(500 * time.Millisecond) // an absence cannot be awaited; a slow machine only makes this weaker
	if early := len(arrived); early > 0 {
		t.Errorf("%d of %d messages left the broker while the standby was cut off", early, len(exits))
	}

	p.HealLinks()
	for range exits {
		select {
		case fault := <-arrived:
			if fault != "" {
				t.Error(fault)
			}
		case <-time.After(harness.Patience):
			t.Fatal("a message did not arrive after the standby was back")
		}
	}
	receivers.Wait()
}

// A client that gives up waiting and connects again must not use up the delivery limit of a message
// that it never saw.
func TestWithSyncADeliveryThatWasNeverSentCountsTowardNoLimit(t *testing.T) {
	t.Parallel()
	p := harness.StartPair(t, harness.PairOptions{Args: []string{"--groups", "1"}})
	n := p.Source.Node(1)
	ch := openChannel(t, n, "/")
	_, err := ch.QueueDeclare("q", true, false, false, false, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": int32(1)})
	must(t, err)
	must(t, p.RequireSync(t.Context(), "block"))
	p.CutLinks()
	must(t, ch.PublishWithContext(t.Context(), "", "q", false, false, amqp.Publishing{Body: []byte("precious")}))
	inFlight := func(want int) {
		t.Helper()
		until(t, fmt.Sprint(want, " deliveries are in flight"), func(ctx context.Context) error {
			var list []struct{}
			if err := n.Get(ctx, "/api/queues/%2F/q/unacked", &list); err != nil || len(list) != want {
				return errors.Join(err, fmt.Errorf("%d are", len(list)))
			}
			return nil
		})
	}
	for range 3 {
		conn, err := amqp.Dial(n.URL())
		must(t, err)
		impatient, err := conn.Channel()
		must(t, err)
		_, err = impatient.Consume("q", "c", false, false, false, true, nil)
		must(t, err)
		inFlight(1)
		drop(conn)
		inFlight(0)
	}
	p.HealLinks()
	if d, ok, err := ch.Get("q", true); !ok || string(d.Body) != "precious" {
		t.Errorf("got %q, %v, %v", d.Body, ok, err)
	}
}
