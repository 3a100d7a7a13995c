package pairing

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var long = flag.Bool("long", false, "three nodes a site in every test, and a drill on 1 GB")

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// size returns the number of nodes per site for tests that also work with one node.
func size() int {
	if *long {
		return 3
	}
	return 1
}

// parallel lets the short tests overlap: they mostly wait for timers.
func parallel(t *testing.T) {
	if !*long {
		t.Parallel()
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site prepares a cluster with no link settings but its port.
func site(t *testing.T, nodes, spare int, args ...string) *harness.Cluster {
	return harness.New(t, harness.Options{
		Nodes: nodes, Spare: spare, Direct: true,
		Args:     append([]string{"--groups", "1", "--link-hold-disk-percent", "100", "--log-level", "debug"}, args...),
		NodeArgs: func(n *harness.Node) []string { return []string{"--link", n.Link} },
	})
}

// start starts the members, the last one first, and waits until they are ready.
func start(t *testing.T, c *harness.Cluster, args ...string) *harness.Cluster {
	t.Helper()
	for id := len(c.Members()); id > 0; id-- {
		must(t, c.Node(id).Start(args...))
	}
	for _, n := range c.Members() {
		ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
		err := n.WaitReady(ctx)
		cancel()
		must(t, err)
	}
	return c
}

// run runs a subcommand against a node.
func run(t *testing.T, n *harness.Node, args ...string) (stdout, stderr string, err error) {
	var out, errs bytes.Buffer
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), append(args, "--admin-url", "http://"+n.Admin)...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	err = cmd.Run()
	return out.String(), errs.String(), err
}

func succeed(t *testing.T, n *harness.Node, args ...string) string {
	t.Helper()
	out, errs, err := run(t, n, args...)
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", args, err, out, errs)
	}
	return out
}

func write(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// invite returns the path of a new invitation.
func invite(t *testing.T, c *harness.Cluster, args ...string) string {
	t.Helper()
	return write(t, succeed(t, c.Running()[0], append([]string{"standby", "invite"}, args...)...))
}

// awaitStandby waits until every running node of the standby votes and has the primary's log.
func awaitStandby(t *testing.T, primary, standby *harness.Cluster) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		for _, n := range standby.Running() {
			var groups []struct{ Voters []int }
			if err := n.Get(ctx, "/api/groups", &groups); err != nil {
				return err
			}
			for _, g := range groups {
				if len(g.Voters) < len(standby.Running()) {
					return fmt.Errorf("node %d: a group has the voters %v", n.ID, g.Voters)
				}
			}
			if l, err := n.LinkStatus(ctx); err != nil || l.Role != "standby" {
				return fmt.Errorf("node %d is %q: %v", n.ID, l.Role, err)
			}
		}
		return nil
	})
	harness.Eventually(t, (&harness.Pair{Source: primary, Standby: standby}).CaughtUp)
}

// publish adds confirmed messages to the queue "orders".
func publish(t *testing.T, n *harness.Node, count, size int) {
	t.Helper()
	conn, err := amqp.Dial(n.URL())
	must(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(t, err)
	_, err = ch.QueueDeclare("orders", true, false, false, false, nil)
	must(t, err)
	must(t, ch.Confirm(false))
	body := bytes.Repeat([]byte("an order "), size/9+1)[:size]
	for i := range count {
		confirm, err := ch.PublishWithDeferredConfirm("", "orders", false, false,
			amqp.Publishing{Body: body, DeliveryMode: amqp.Persistent})
		must(t, err)
		if (i%100 == 99 || i == count-1) && !confirm.Wait() {
			t.Fatal("a publish was not confirmed")
		}
	}
}

func wantOrders(t *testing.T, n *harness.Node, want int) {
	t.Helper()
	var conn *amqp.Connection
	harness.Eventually(t, func(context.Context) (err error) {
		conn, err = amqp.Dial(n.URL())
		return err
	})
	defer conn.Close()
	ch, err := conn.Channel()
	must(t, err)
	q, err := ch.QueueDeclarePassive("orders", true, false, false, false, nil)
	must(t, err)
	if q.Messages != want {
		t.Fatalf("the queue has %d messages, want %d", q.Messages, want)
	}
}

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}
