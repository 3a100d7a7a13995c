//go:build interop

package upgrade

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
)

const pairBacklog = 200_000

// command repeats a subcommand until it succeeds, and returns its output.
func command(t *testing.T, n *harness.Node, args ...string) (output string) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) (err error) {
		output, err = n.Command(ctx, args...)
		return err
	})
	return output
}

// awaitProtected allows for the five minutes that a pair may stay exposed after repeated faults.
func awaitProtected(t *testing.T, n *harness.Node) {
	t.Helper()
	must(t, harness.Await(10*time.Minute, func(ctx context.Context) error {
		var link struct{ Failover struct{ Protected bool } }
		if err := n.Get(ctx, "/api/link", &link); err != nil || link.Failover.Protected {
			return err
		}
		time.Sleep(time.Second)
		return errors.New("the pair is not protected")
	}))
}

func startProtectedPair(t *testing.T, binary string) (primary, standby *harness.Cluster) {
	witness, _ := harness.StartWitness(t)
	o := harness.Options{Nodes: 3, Direct: true, Binary: binary, Args: append(witness, "--link-hold-disk-percent", "100")}
	o.NodeArgs = func(n *harness.Node) []string { return []string{"--link", n.Link} }
	primary = harness.Start(t, o)
	invitation := regexp.MustCompile(`\S{100,}`).FindString(command(t, primary.Node(1), "standby", "invite"))
	file := filepath.Join(t.TempDir(), "invitation")
	must(t, os.WriteFile(file, []byte(invitation), 0o600))
	o.Args = slices.Concat(o.Args, []string{"--pair-file", file})
	standby = harness.Start(t, o)
	command(t, primary.Node(1), "failover", "enable", "--after", "10s")
	awaitProtected(t, primary.Node(1))
	return primary, standby
}

func storeBacklog(t *testing.T, ch *amqp.Channel) {
	_, err := ch.QueueDeclare("backlog", true, false, false, false, amqp.Table{"x-dead-letter-exchange": "amq.direct"})
	must(t, errors.Join(err, ch.QueueBind("backlog", "#", "amq.topic", false, nil)))
	for i := range pairBacklog - 1 {
		must(t, ch.Publish("amq.topic", strconv.Itoa(i), false, false, amqp.Publishing{Body: []byte(strconv.Itoa(i))}))
	}
	last := strconv.Itoa(pairBacklog - 1)
	must(t, publish(ch, "amq.topic", last, amqp.Publishing{Body: []byte(last)}))
}

func checkBacklog(t *testing.T, ch *amqp.Channel) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	deliveries, err := ch.ConsumeWithContext(ctx, "backlog", "", true, false, false, false, nil)
	must(t, err)
	for i := range pairBacklog {
		if d := <-deliveries; string(d.Body) != strconv.Itoa(i) || d.RoutingKey != strconv.Itoa(i) {
			t.Fatalf("message %d of the backlog has the body %q and the routing key %q", i, d.Body, d.RoutingKey)
		}
	}
}

func TestAProtectedPairWithABacklogRollsForwardBackAndForwardAndThenFailsOver(t *testing.T) {
	withNewest(t, rollPair)
}

func rollPair(t *testing.T, r Release) {
	old, now := r.Binary(t), harness.Binary(t)
	primary, standby := startProtectedPair(t, old)
	storeBacklog(t, channelOf(t, primary.Node(1)))
	l, stop := startTraffic(t, primary)
	defer stop()
	nodes := slices.Concat(standby.Members(), primary.Members())
	for _, binary := range []string{now, old, now} {
		for _, n := range nodes {
			roll(t, binary, n)
			l.awaitProgress(t)
			awaitProtected(t, n)
		}
		slices.Reverse(nodes)
	}
	must(t, finalize(primary.Node(1)))
	l.awaitProgress(t)
	awaitProtected(t, primary.Node(1))
	primary.KillAll()
	stop()
	harness.Eventually(t, func(ctx context.Context) error {
		_, err := standby.Node(1).Do(ctx, "GET", "/health/active", nil)
		return err
	})
	l.check(t, standby.Node(1))
	checkBacklog(t, channelOf(t, standby.Node(1)))
}
