package backup

import (
	"fmt"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// Some of the stream's messages are in the snapshot, and the others in the log after it.
func TestARestoredStreamIsReadFromItsFirstMessageOn(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		o.Pace.Mark = 50 * time.Millisecond
		n := start(t, c)
		client := nodetest.Dial(t, n)
		ch, err := client.Channel()
		if err == nil {
			_, err = ch.QueueDeclare("log", true, false, false, false, amqp.Table{"x-queue-type": "stream"})
		}
		if err == nil {
			err = ch.Confirm(false)
		}
		if err != nil {
			t.Fatal(err)
		}
		send := func(from, to int) {
			t.Helper()
			for i := from; i < to; i++ {
				d, err := ch.PublishWithDeferredConfirm("", "log", false, false, amqp.Publishing{Body: fmt.Append(nil, i)})
				if err != nil || !d.Wait() {
					t.Fatalf("message %d: %v", i, err)
				}
			}
		}
		send(0, 20)
		end := follow(t, o)
		reaches(t, o.To)
		send(20, 40)
		end()

		to, _ := restoreTo(t, o.To, time.Time{})
		reads(t, start(t, to), 40)
	})
}

func reads(t *testing.T, n *TestingNode, messages int) {
	t.Helper()
	ch, err := nodetest.Dial(t, n).Channel()
	if err == nil {
		err = ch.Qos(100, 0, false)
	}
	if err != nil {
		t.Fatal(err)
	}
	deliveries, err := ch.Consume("log", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	if err != nil {
		t.Fatal(err)
	}
	for i := range messages {
		select {
		case d := <-deliveries:
			if string(d.Body) != fmt.Sprint(i) {
				t.Fatalf("got %q, want %d", d.Body, i)
			}
		case <-time.After(nodetest.Timeout):
			t.Fatalf("message %d does not come", i)
		}
	}
}
