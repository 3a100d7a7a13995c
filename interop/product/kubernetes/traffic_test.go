//go:build interop

package kubernetes

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const queue = "orders"

// application publishes numbered messages on one connection to its sidecar. It never reconnects.
type application struct {
	c         *cluster
	password  string
	confirmed atomic.Int64
	stopping  atomic.Bool
	ended     chan struct{}
	err       error // why it has ended
}

// startSidecar creates the example pod on a host that is never drained. The pairs of texts are
// replaced in the example.
func (c *cluster) startSidecar(pairs ...string) {
	example, err := os.ReadFile(repository + "/deploy/files/sidecar-pod.yaml")
	must(c.t, err)
	pairs = append(pairs, "REGISTRY/understudy:VERSION", image, "\nspec:\n", "\nspec:\n  nodeName: applications\n")
	must(c.t, os.WriteFile(filepath.Join(c.dir, "worker.yaml"), []byte(strings.NewReplacer(pairs...).Replace(string(example))), 0o644))
	c.run("kubectl --context " + c.name + " apply -f worker.yaml")
	c.run("kubectl --context " + c.name + " wait --for=condition=Ready --timeout=10m pod/worker")
}

// dialInPod opens a connection from inside the example pod.
func (c *cluster) dialInPod(network, address string) (conn net.Conn, err error) {
	space, err := os.Open(networkOf(c.pods.get("worker").Status.PodIP))
	if err != nil {
		return nil, err
	}
	defer space.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // the thread ends with the goroutine
		if err = unix.Setns(int(space.Fd()), unix.CLONE_NEWNET); err == nil {
			conn, err = net.Dial(network, address)
		}
	}()
	<-done
	return conn, err
}

// connect opens a channel through the sidecar, and declares the queue.
func (c *cluster) connect(password string) (ch *amqp.Channel) {
	must(c.t, harness.Await(stepTimeout, func(context.Context) error {
		login := []amqp.Authentication{&amqp.PlainAuth{Username: "admin", Password: password}}
		conn, err := amqp.DialConfig("amqp://127.0.0.1:5672/", amqp.Config{Dial: c.dialInPod, SASL: login, Heartbeat: time.Minute})
		if err != nil {
			return err
		}
		context.AfterFunc(c.ctx, func() { _ = conn.CloseDeadline(time.Now()) })
		if ch, err = conn.Channel(); err != nil {
			return err
		}
		_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
		return err
	}))
	return ch
}

func (c *cluster) startApplication(password string) *application {
	a := &application{c: c, password: password, ended: make(chan struct{})}
	ch := c.connect(password)
	must(c.t, ch.Confirm(false))
	c.work.Go(func() {
		defer close(a.ended)
		for a.err == nil && !a.stopping.Load() && task.Sleep(c.ctx, tick) {
			a.err = a.publish(ch)
		}
	})
	a.progresses("the start")
	return a
}

func (a *application) publish(ch *amqp.Channel) error {
	number := strconv.FormatInt(a.confirmed.Load(), 10)
	confirm, err := ch.PublishWithDeferredConfirm("", queue, true, false, amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: number})
	if err != nil {
		return err
	}
	if ok, err := confirm.WaitContext(a.c.ctx); !ok {
		return fmt.Errorf("message %s is not confirmed (%v)", number, err)
	}
	a.confirmed.Add(1)
	return nil
}

// progresses waits until more messages are confirmed. It ends the test if the application has noticed a failure.
func (a *application) progresses(after string) {
	a.c.t.Helper()
	wanted, deadline := a.confirmed.Load()+3, time.After(stepTimeout)
	for a.confirmed.Load() < wanted {
		select {
		case <-a.ended:
			a.c.t.Fatalf("after %s, the application has failed: %v", after, a.err)
		case <-deadline:
			a.c.t.Fatalf("after %s, nothing is confirmed", after)
		case <-time.After(tick):
		}
	}
	a.c.t.Logf("%s: %d messages are confirmed after %s", time.Now().Format(time.TimeOnly), wanted, after)
}

func (a *application) stop() {
	a.stopping.Store(true)
	select {
	case <-a.ended:
		must(a.c.t, a.err)
	case <-time.After(stepTimeout):
		a.c.t.Fatal("the last message is not confirmed")
	}
}

// check verifies that the queue has every confirmed message, once and in order. It leaves them in the queue.
func (a *application) check() {
	t := a.c.t
	t.Helper()
	ch := a.c.connect(a.password)
	defer ch.Close()
	q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	if err != nil || int64(q.Messages) != a.confirmed.Load() {
		t.Fatalf("the queue has %d of %d confirmed messages (%v)", q.Messages, a.confirmed.Load(), err)
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	must(t, err)
	for i := range q.Messages {
		select {
		case d := <-deliveries:
			if d.MessageId != strconv.Itoa(i) {
				t.Fatalf("message %d is %q", i, d.MessageId)
			}
		case <-time.After(stepTimeout):
			t.Fatalf("message %d of %d is not delivered", i, q.Messages)
		}
	}
}
