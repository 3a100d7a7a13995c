package guards

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

var oneGroup = []string{"--groups", "1"}

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// bounded returns a context that ends long after a healthy broker has answered.
func bounded(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	t.Cleanup(cancel)
	return ctx
}

func start(t *testing.T) *harness.Node {
	return harness.Start(t, harness.Options{Args: oneGroup}).Node(1)
}

func file(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// command returns a subcommand of the binary, which runs in an empty directory and ends with the
// test.
func command(t *testing.T, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(bounded(t), harness.Binary(t), args...)
	cmd.Dir = t.TempDir()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := command(t, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return string(out)
}

// channel opens a channel to a vhost, and declares the queues.
func channel(t *testing.T, n *harness.Node, vhost string, queues ...string) *amqp.Channel {
	t.Helper()
	conn, err := amqp.DialConfig(n.URL(), amqp.Config{Vhost: vhost})
	check(t, err)
	t.Cleanup(func() { _ = conn.CloseDeadline(time.Now()) })
	ch, err := conn.Channel()
	check(t, err)
	for _, name := range queues {
		_, err = ch.QueueDeclare(name, true, false, false, false, nil)
		check(t, err)
	}
	return ch
}

// send publishes a message to a queue, and waits for its confirm.
func send(t *testing.T, ch *amqp.Channel, queue, body string) {
	t.Helper()
	check(t, ch.Confirm(false))
	confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: []byte(body)})
	check(t, err)
	if ok, err := confirm.WaitContext(bounded(t)); !ok {
		t.Fatalf("%q is not confirmed: %v", body, err)
	}
}

// receive waits for a message in the queue of one of the channels, and returns that channel's
// index.
func receive(t *testing.T, queue string, channels ...*amqp.Channel) (d amqp.Delivery, from int) {
	t.Helper()
	harness.Eventually(t, func(context.Context) (err error) {
		for i, ch := range channels {
			var ok bool
			if d, ok, err = ch.Get(queue, true); ok {
				from = i
				return nil
			}
		}
		return errors.Join(fmt.Errorf("%s is empty", queue), err)
	})
	return d, from
}
