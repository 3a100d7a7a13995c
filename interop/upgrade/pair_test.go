//go:build interop

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const pairBacklog = 200_000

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
	p := harness.StartInvitedPair(t, harness.Options{Nodes: 3, Direct: true, Binary: binary, Args: witness})
	must(t, p.Protect(10*time.Second))
	return p.Source, p.Standby
}

// startUnaware runs an application without reconnect code behind a sidecar. It must get each message once and in order, on
// one connection. stop returns once it has got another one.
func startUnaware(t *testing.T, queue, sidecarBinary string, nodes []*harness.Node) (stop func()) {
	var addresses []string
	for _, n := range nodes {
		addresses = append(addresses, n.AMQP)
	}
	ch := channelOf(t, startSidecarOf(t, sidecarBinary, strings.Join(addresses, ",")))
	_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
	must(t, err)
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	must(t, err)
	exchange := func(id string) error {
		if err := publish(ch, "", queue, identified(id)); err != nil {
			return err
		}
		d, err := next(deliveries)
		if err == nil && (d.MessageId != id || d.Redelivered) {
			err = fmt.Errorf("got %q, redelivered: %v", d.MessageId, d.Redelivered)
		}
		return errors.Join(err, d.Ack(false))
	}
	var stopping atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for i, last := 0, false; !last; i++ {
			last = stopping.Load()
			if err := exchange(strconv.Itoa(i)); err != nil {
				t.Errorf("message %d of %s: %v", i, queue, err)
				return
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
	return func() {
		stopping.Store(true)
		running.Wait()
	}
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
	r := Previous(t)
	old, now := r.Binary(t), harness.Binary(t)
	primary, standby := startProtectedPair(t, old)
	storeBacklog(t, channelOf(t, primary.Node(1)))
	l, stop := startTraffic(t, primary)
	defer stop()
	nodes := slices.Concat(standby.Members(), primary.Members())
	defer startUnaware(t, "behind the release's sidecar", old, nodes)()
	defer startUnaware(t, "behind this version's sidecar", now, nodes)()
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
