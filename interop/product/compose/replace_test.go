//go:build interop

package compose

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// publisher publishes numbered messages, each once the one before is confirmed, and continues at
// another node when its own is gone.
type publisher struct {
	addresses []string
	confirmed atomic.Int64
}

func (p *publisher) run(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		conn, err := amqp.Dial("amqp://admin:" + password + "@" + p.addresses[i%len(p.addresses)] + "/")
		if err != nil {
			continue
		}
		stop := context.AfterFunc(ctx, func() { _ = conn.CloseDeadline(time.Now()) })
		if ch, err := conn.Channel(); err == nil && ch.Confirm(false) == nil {
			for p.publish(ctx, ch) {
				p.confirmed.Add(1)
			}
		}
		stop()
		_ = conn.CloseDeadline(time.Now().Add(time.Second))
	}
}

func (p *publisher) publish(ctx context.Context, ch *amqp.Channel) bool {
	confirm, err := ch.PublishWithDeferredConfirm("", "load", true, false, amqp.Publishing{MessageId: fmt.Sprint(p.confirmed.Load())})
	if err != nil {
		return false
	}
	ok, err := confirm.WaitContext(ctx)
	return ok && err == nil
}

// hold consumes from a queue in a named session, and returns the first delivery unacknowledged.
func hold(t *testing.T, s *service) (*amqp.Channel, amqp.Delivery) {
	t.Helper()
	conn, err := amqp.DialConfig("amqp://admin:"+password+"@"+s.amqp+"/", amqp.Config{
		Properties: amqp.Table{"x-session-id": "of-the-replaced-pods", "x-session-expiry": "600"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.CloseDeadline(time.Now()) })
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	list, err := ch.Consume("held", "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	select {
	case d := <-list:
		return ch, d
	case <-time.After(harness.Timeout):
		t.Fatal("no delivery")
		return nil, amqp.Delivery{}
	}
}

func TestPodsThatAreReplacedOneByOneLoseNothingAndNoSessionEnds(t *testing.T) {
	all := pods(t, map[string]any{"settings": map[string]any{"log-level": "error"}}, secrets(t))
	names, p := slices.Sorted(maps.Keys(all)), &publisher{}
	for _, name := range names {
		all[name].start(t)
		p.addresses = append(p.addresses, all[name].amqp)
	}
	ch := all[names[0]].ready(t)
	for _, queue := range []string{"load", "held"} {
		if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := ch.Publish("", "held", false, false, amqp.Publishing{}); err != nil {
		t.Fatal(err)
	}
	_, held := hold(t, all[names[0]])
	ctx, cancel := context.WithCancel(t.Context())
	over := make(chan struct{})
	go func() {
		defer close(over)
		p.run(ctx)
	}()
	defer func() {
		cancel()
		<-over
	}()
	for _, name := range slices.Backward(names) { // highest ordinal first, as Kubernetes does
		s, before := all[name], p.confirmed.Load()
		s.await(t, "/health/may-stop")
		if err := s.process.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		if err := s.process.Wait(); err != nil {
			t.Errorf("%s ends with %v", name, err)
		}
		harness.Eventually(t, func(context.Context) error { // publishing must continue without the stopped pod
			if p.confirmed.Load() <= before {
				return fmt.Errorf("nothing is confirmed while %s is away", name)
			}
			return nil
		})
		s.start(t)
		s.await(t, "/health/ready")
	}
	cancel()
	<-over
	again, d := hold(t, all[names[1]])
	if d.DeliveryTag != held.DeliveryTag {
		t.Errorf("the session's delivery was %d and is %d: it has ended", held.DeliveryTag, d.DeliveryTag)
	}
	got := map[string]bool{}
	for {
		d, ok, err := again.Get("load", true)
		if err != nil {
			t.Fatal(err)
		}
		if !ok {
			break
		}
		got[d.MessageId] = true
	}
	for i := range p.confirmed.Load() {
		if !got[fmt.Sprint(i)] {
			t.Errorf("message %d of %d is lost", i, p.confirmed.Load())
		}
	}
}

// await waits until a health check of the service succeeds.
func (s *service) await(t *testing.T, path string) {
	t.Helper()
	err := harness.Await(harness.Timeout, func(context.Context) error {
		answer, err := http.Get("http://" + s.admin + path)
		if err != nil {
			return err
		}
		if _ = answer.Body.Close(); answer.StatusCode != http.StatusOK {
			return fmt.Errorf("%s", answer.Status)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
