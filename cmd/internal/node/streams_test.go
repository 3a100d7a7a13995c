package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

// streamArguments declare a queue as a stream.
var streamArguments = amqp.Table{"x-queue-type": "stream"}

// fillStream declares a stream, publishes the messages numbered from up to but excluding to, and
// waits for their confirms.
func fillStream(t *testing.T, c *amqp.Connection, name string, from, to int) {
	t.Helper()
	ch, err := c.Channel()
	if err == nil {
		_, err = ch.QueueDeclare(name, true, false, false, false, streamArguments)
	}
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer ch.Close()
	var last *amqp.DeferredConfirmation
	for i := from; i < to; i++ {
		last, err = ch.PublishWithDeferredConfirm("", name, false, false, amqp.Publishing{Body: fmt.Append(nil, i)})
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	if ok, err := last.WaitContext(ctx); !ok || err != nil {
		t.Fatalf("not confirmed: %v", err)
	}
}

// readStream reads n messages of a stream, and checks that they are numbered consecutively from
// first.
func readStream(t *testing.T, c *amqp.Connection, name string, offset any, first, n int) {
	t.Helper()
	ch, err := c.Channel()
	if err == nil {
		err = ch.Qos(10, 0, false)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer ch.Close()
	deliveries, err := ch.Consume(name, "", false, false, false, false, amqp.Table{"x-stream-offset": offset})
	if err != nil {
		t.Fatal(err)
	}
	for i := first; i < first+n; i++ {
		select {
		case d, ok := <-deliveries:
			if !ok {
				t.Fatalf("from %v: the consumer was cancelled at %d", offset, i)
			}
			if string(d.Body) != fmt.Sprint(i) || d.Headers["x-stream-offset"] != int64(i) {
				t.Fatalf("from %v: got %q at offset %v, want %d", offset, d.Body, d.Headers["x-stream-offset"], i)
			}
			if err := d.Ack(false); err != nil {
				t.Fatal(err)
			}
		case <-time.After(time.Minute):
			t.Fatalf("from %v: message %d does not come", offset, i)
		}
	}
	select {
	case d := <-deliveries:
		t.Fatalf("from %v: got %q, want no more", offset, d.Body)
	case <-time.After(50 * time.Millisecond):
	}
}

func TestAStreamIsReadTwiceAndOutlivesItsNode(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)
	n := start(t, c)
	ready(t, n)
	client := dial(t, n)
	fillStream(t, client, "s", 0, 5)
	for range 2 {
		readStream(t, client, "s", "first", 0, 5)
	}
	stop(t, n)
	n = start(t, c)
	ready(t, n)
	client = dial(t, n)
	fillStream(t, client, "s", 5, 8)
	readStream(t, client, "s", "first", 0, 8)
	readStream(t, client, "s", int32(6), 6, 2)
}

func TestTheLastOfAStreamAndAQueueSettlesBoth(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	client := dial(t, n)
	fillStream(t, client, "s", 0, 4)
	ch, err := client.Channel()
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []func() error{
		func() error { return ch.Qos(2, 0, false) },
		func() error {
			_, err := ch.QueueDeclare("q", true, false, false, false, nil)
			return err
		},
		func() error { return ch.Publish("", "q", false, false, amqp.Publishing{Body: []byte("a")}) },
	} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	next := func(from <-chan amqp.Delivery) amqp.Delivery {
		t.Helper()
		select {
		case d := <-from:
			return d
		case <-time.After(time.Minute):
			t.Fatal("no delivery")
			return amqp.Delivery{}
		}
	}
	queue, err := ch.Consume("q", "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	next(queue)
	stream, err := ch.Consume("s", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	if err != nil {
		t.Fatal(err)
	}
	next(stream)
	last := next(stream)
	for range 2 { // the second time the queue's delivery is settled already
		if err := last.Ack(true); err != nil {
			t.Fatal(err)
		}
		next(stream)
		last = next(stream)
		eventually(t, "the queue's delivery is settled", func() bool {
			q, there := n.management.Queue("/", "q", api.Ranges{})
			return there && q.MessagesUnacknowledged == 0
		})
		fillStream(t, client, "s", 4, 6)
	}
}

func TestANewMembersReadersGetTheMessagesThatItsSnapshotOmits(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first := start(t, settings(t, 1))
		ready(t, first)
		client := dial(t, first)
		fillStream(t, client, "s", 0, 1000)
		ch, err := client.Channel()
		if err != nil {
			t.Fatal(err)
		}
		if err := ch.Confirm(false); err != nil {
			t.Fatal(err)
		}
		// Publish enough for the Raft log to drop its first entries.
		big := make([]byte, 256<<10)
		snapshots := func() bool {
			for _, g := range first.groups.All() {
				if first.groups.Status(g).FirstIndex > 2 {
					return true
				}
			}
			return false
		}
		for end := time.Now().Add(time.Minute); !snapshots(); {
			if time.Now().After(end) {
				t.Fatal("the log is kept whole")
			}
			confirmed, err := ch.PublishWithDeferredConfirm("", "nowhere", false, false, amqp.Publishing{Body: big})
			if err != nil {
				t.Fatal(err)
			}
			confirmed.Wait()
		}

		c := settings(t, 2)
		c.Join = "http://" + address(first, protocolHTTP)
		second := start(t, c)
		ready(t, second)
		readStream(t, dial(t, second), "s", int32(400), 400, 600)
		fillStream(t, client, "s", 1000, 1010)
		readStream(t, dial(t, second), "s", "first", 0, 1010)

		stop(t, second) // the node then loses its stream files
		if err := os.RemoveAll(filepath.Join(c.Data, datadir.StreamsDir)); err != nil {
			t.Fatal(err)
		}
		second = start(t, c)
		ready(t, second)
		readStream(t, dial(t, second), "s", "first", 0, 1010)
		eventually(t, "it has all files again", func() bool {
			for _, g := range second.groups.All() {
				if len(local(second, g).State.Files().Lacking()) > 0 {
					return false
				}
			}
			return true
		})
	})
}

func TestAStreamIsReadFromTheRequestedPosition(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := start(t, settings(t, 1))
		ready(t, n)
		client := dial(t, n)
		const half = 50_000
		fillStream(t, client, "s", 0, half)
		time.Sleep(1100 * time.Millisecond) // AMQP's timestamps are seconds
		between := time.Now()
		time.Sleep(1100 * time.Millisecond)
		fillStream(t, client, "s", half, 2*half)
		for _, x := range []struct {
			offset      any
			from, until int // the range in which the first delivered message must be
		}{
			{"first", 0, 0},
			{"last", half + 1, 2*half - 1},
			{int64(54321), 54321, 54321},
			{int32(-100), 2*half - 100, 2*half - 100},
			{between, half, half},
			{"1h", 0, 0},
			{time.Unix(0, 0), 0, 0},
			{"next", 2 * half, 2 * half},
			{int64(3 * half), 2 * half, 2 * half},
		} {
			ch, err := client.Channel()
			if err == nil {
				err = ch.Qos(1, 0, false)
			}
			var deliveries <-chan amqp.Delivery
			if err == nil {
				deliveries, err = ch.Consume("s", "", false, false, false, false, amqp.Table{"x-stream-offset": x.offset})
			}
			if err != nil {
				t.Fatal(err)
			}
			if x.from == 2*half {
				fillStream(t, client, "s", 2*half, 2*half+1)
			}
			select {
			case d := <-deliveries:
				if at := d.Headers["x-stream-offset"].(int64); at < int64(x.from) || (x.from != 2*half && at > int64(x.until)) {
					t.Errorf("from %v: got %d, want %d to %d", x.offset, at, x.from, x.until)
				}
			case <-time.After(time.Minute):
				t.Errorf("from %v: nothing comes", x.offset)
			}
			if err := ch.Close(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestAStreamDropsOldMessagesWithoutAPublish(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := start(t, settings(t, 1))
		ready(t, n)
		ch, err := dial(t, n).Channel()
		if err == nil {
			_, err = ch.QueueDeclare("s", true, false, false, false, amqp.Table{"x-queue-type": "stream", "x-max-age": "1s"})
		}
		if err == nil {
			err = ch.Publish("", "s", false, false, amqp.Publishing{Body: []byte("old")})
		}
		if err != nil {
			t.Fatal(err)
		}
		count := func() uint64 {
			q, _ := n.management.Queue("/", "s", api.Ranges{})
			return q.MessagesReady
		}
		eventually(t, "the message is there", func() bool { return count() == 1 })
		eventually(t, "the message is gone", func() bool { return count() == 0 })
		if q, _ := n.management.Queue("/", "s", api.Ranges{}); q.Type != "stream" || q.Stream == nil ||
			q.FirstOffset != 1 || q.NextOffset != 1 || q.Leader == "" {
			t.Errorf("it is listed as %+v", q)
		}
	})
}

func TestAFirstStartLoadsDefinitionsWithStreams(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)
	c.LoadDefinitions = filepath.Join(t.TempDir(), "definitions.json")
	const text = `{"vhosts":[{"name":"v","default_queue_type":"stream"}],"queues":[{"vhost":"v","name":"s","durable":true,"arguments":{}},
		{"vhost":"/","name":"s","durable":true,"arguments":{"x-queue-type":"stream"}}]}`
	if err := os.WriteFile(c.LoadDefinitions, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	n := start(t, c)
	ready(t, n)
	for _, vhost := range []string{"/", "v"} {
		if q, _ := n.management.Queue(vhost, "s", api.Ranges{}); q.Type != "stream" {
			t.Errorf("in %s it is of the type %q", vhost, q.Type)
		}
	}
}

func TestTheMessagesOfAStreamAreShownByPlace(t *testing.T) {
	t.Parallel()
	n := start(t, settings(t, 1))
	ready(t, n)
	fillStream(t, dial(t, n), "s", 0, 30)
	got, err := n.management.PeekMessages(t.Context(), "guest", "/", "s", api.Peek{From: 28, Count: 10, Truncate: 100})
	if err != nil || got.Total != 30 || len(got.Messages) != 2 || got.Messages[1].Place != 29 || got.Messages[1].Payload != "29" {
		t.Errorf("%+v, %v", got, err)
	}
}
