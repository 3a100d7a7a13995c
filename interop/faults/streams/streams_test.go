package streams

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

const timeout = 2 * time.Minute

func channel(url string) (*amqp.Connection, *amqp.Channel, error) {
	c, err := amqp.DialConfig(url, amqp.Config{Heartbeat: 5 * time.Second})
	if err != nil {
		return nil, nil, err
	}
	ch, err := c.Channel()
	if err == nil {
		_, err = ch.QueueDeclare("s", true, false, false, false, amqp.Table{"x-queue-type": "stream"})
	}
	if err == nil {
		err = errors.Join(ch.Confirm(false), ch.Qos(500, 0, false))
	}
	if err != nil {
		_ = c.Close()
		return nil, nil, err
	}
	return c, ch, nil
}

// publish publishes numbers from first on at a node until ctx ends or the connection does, and
// returns those that were confirmed and the next number.
func publish(ctx context.Context, url string, first int) (confirmed []int, next int) {
	c, ch, err := channel(url)
	if err != nil {
		return nil, first
	}
	defer c.Close()
	type sent struct {
		n    int
		what *amqp.DeferredConfirmation
	}
	var window []sent
	settle := func(limit int) bool {
		for len(window) > limit {
			wait, stop := context.WithTimeout(context.Background(), 20*time.Second)
			ok, err := window[0].what.WaitContext(wait)
			stop()
			if !ok || err != nil {
				return false
			}
			confirmed = append(confirmed, window[0].n)
			window = window[1:]
		}
		return true
	}
	for next = first; ctx.Err() == nil; next++ {
		d, err := ch.PublishWithDeferredConfirm("", "s", false, false, amqp.Publishing{Body: strconv.AppendInt(nil, int64(next), 10)})
		if err != nil || d == nil {
			return confirmed, next
		}
		if window = append(window, sent{next, d}); !settle(200) {
			return confirmed, next + 1
		}
		if next%20 == 0 {
			time.Sleep(5 * time.Millisecond) // limit the volume, because the stream is later read in full on every node
		}
	}
	settle(0)
	return confirmed, next
}

// read reads the stream at a node from the start, up to the message whose body is last.
func read(t *testing.T, url, last string) (bodies []string) {
	t.Helper()
	c, ch, err := channel(url)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	deliveries, err := ch.Consume("s", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	if err != nil {
		t.Fatal(err)
	}
	for {
		select {
		case d, ok := <-deliveries:
			if !ok {
				t.Fatalf("%s: the consumer has ended after %d messages", url, len(bodies))
			}
			if at := d.Headers["x-stream-offset"]; at != int64(len(bodies)) {
				t.Fatalf("%s: message %d says that it is %v", url, len(bodies), at)
			}
			bodies = append(bodies, string(d.Body))
			if len(bodies)%100 == 0 || string(d.Body) == last {
				if err := d.Ack(true); err != nil {
					t.Fatal(err)
				}
			}
			if string(d.Body) == last {
				return bodies
			}
		case <-time.After(timeout):
			t.Fatalf("%s: nothing comes after %d messages", url, len(bodies))
		}
	}
}

func TestNothingConfirmedIsMissingAfterKillsAndAllNodesHaveTheSame(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 3})
	ctx, stop := context.WithTimeout(t.Context(), 5*timeout)
	defer stop()
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer stop()
		for _, n := range c.Members() {
			time.Sleep(2 * time.Second)
			n.Kill9()
			time.Sleep(time.Second)
			if err := n.Start(); err != nil {
				t.Error(err)
				return
			}
			wait, stop := context.WithTimeout(context.Background(), timeout)
			err := n.WaitReady(wait)
			stop()
			if err != nil {
				t.Error(err)
				return
			}
		}
	}()
	confirmed := map[string]bool{}
	for next, i := 0, 0; ctx.Err() == nil; i++ {
		var some []int
		some, next = publish(ctx, c.URLs()[i%3], next)
		for _, n := range some {
			confirmed[strconv.Itoa(n)] = true
		}
	}
	<-done
	if err := c.WaitReady(timeout); err != nil {
		t.Fatal(err)
	}
	conn, ch, err := channel(c.URLs()[0])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	d, err := ch.PublishWithDeferredConfirm("", "s", false, false, amqp.Publishing{Body: []byte("last")})
	if err != nil || !d.Wait() {
		t.Fatal(err)
	}
	first := read(t, c.URLs()[0], "last")
	for _, body := range first {
		delete(confirmed, body)
	}
	t.Logf("%d messages", len(first))
	if len(confirmed) > 0 {
		t.Errorf("%d confirmed messages are missing", len(confirmed))
	}
	for _, url := range c.URLs()[1:] {
		if other := read(t, url, "last"); fmt.Sprint(other) != fmt.Sprint(first) {
			t.Errorf("%s has %d messages, another node %d, and they differ", url, len(other), len(first))
		}
	}
}
