//go:build interop

package chain

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	stages = 3 // and nodes at each site
	jobs   = 20_000
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type chain struct {
	t                *testing.T
	pair             *harness.Pair
	primary, standby *harness.Cluster
	killWorkers      func()
	sent, finished   int
}

func TestAChainOfWorkersWithoutConfirmsKeepsEveryJob(t *testing.T) {
	p := harness.StartPair(t, harness.PairOptions{Nodes: stages, Seeded: true, Args: []string{"--groups", "1", "--drain-seconds", "30"}})
	c := &chain{t: t, pair: p, primary: p.Source, standby: p.Standby, killWorkers: startWorkers(t, p)}
	faults := slices.Repeat(append(slices.Repeat([]string{"switchover", "restart"}, 4), "alarm"), 5)
	for i, fault := range faults {
		c.send(jobs * (i + 1) / len(faults))
		c.awaitQueued(stages, func(n int) bool { return n > 0 })
		switch fault {
		case "switchover":
			c.switchOver()
		case "restart":
			c.restart(c.primary.Node(1 + i%stages))
		case "alarm":
			c.killDuringAlarm()
		}
		repeated := c.collect()
		t.Logf("%s: %d jobs are finished, %d were repeated", fault, c.finished, repeated)
		if c.finished != c.sent || (repeated > 0 && fault != "alarm") {
			t.Fatalf("want %d jobs, each once", c.sent)
		}
	}
}

func (c *chain) withChannel(use func(*amqp.Channel)) {
	var conn *amqp.Connection
	harness.Eventually(c.t, func(context.Context) (err error) {
		conn, err = amqp.Dial(c.primary.Node(1).URL())
		return err
	})
	ch, err := conn.Channel()
	must(c.t, err)
	use(ch)
	must(c.t, conn.Close())
}

// send publishes further jobs, up to a total.
func (c *chain) send(total int) {
	c.withChannel(func(ch *amqp.Channel) {
		for stage := stages; stage >= 0; stage-- {
			_, err := ch.QueueDeclare(queueOf(stage), true, false, false, false, nil)
			must(c.t, err)
		}
		for ; c.sent < total; c.sent++ {
			must(c.t, ch.Publish("", queueOf(0), false, false, amqp.Publishing{Body: []byte(strconv.Itoa(c.sent))}))
		}
	})
}

// awaitQueued waits until the number of a stage's ready and unacknowledged jobs is as wanted.
func (c *chain) awaitQueued(stage int, wanted func(int) bool) (queued int) {
	harness.Eventually(c.t, func(ctx context.Context) error {
		q, err := c.primary.Node(1).Queue(ctx, queueOf(stage))
		if queued = int(q.Messages); err == nil && !wanted(queued) {
			return fmt.Errorf("%s has %d jobs", queueOf(stage), queued)
		}
		return err
	})
	return queued
}

// collect waits until the workers are idle, and checks the order of their results.
func (c *chain) collect() (repeated int) {
	for stage := range stages {
		c.awaitQueued(stage, func(n int) bool { return n == 0 })
	}
	count := c.awaitQueued(stages, func(int) bool { return true })
	c.withChannel(func(ch *amqp.Channel) {
		results, err := ch.Consume(queueOf(stages), "", false, false, false, false, nil)
		must(c.t, err)
		for range count {
			d := <-results
			must(c.t, d.Ack(false))
			switch job, err := strconv.Atoi(string(d.Body)); {
			case err != nil || job > c.finished:
				c.t.Fatalf("job %q has arrived before job %d", d.Body, c.finished)
			case job < c.finished:
				repeated++
			default:
				c.finished++
			}
		}
	})
	return repeated
}

func (c *chain) switchOver() {
	_, err := c.standby.Node(1).Switchover(c.t.Context(), 15*time.Second)
	must(c.t, err)
	c.primary, c.standby = c.standby, c.primary
	harness.Eventually(c.t, func(context.Context) error {
		_, err := c.primary.Node(1).Command(c.t.Context(), "standby", "rejoin")
		return err
	})
	must(c.t, c.standby.WaitReady(harness.Timeout))
}

func (c *chain) restart(n *harness.Node) {
	_, err := n.Terminate(c.t.Context())
	must(c.t, err)
	must(c.t, n.Start())
	must(c.t, c.primary.WaitReady(harness.Timeout))
}

// killDuringAlarm kills the workers once the first has done half of its remaining jobs during an alarm.
func (c *chain) killDuringAlarm() {
	setLimit := func(limit int64) {
		for _, n := range c.primary.Members() {
			must(c.t, n.Put(c.t.Context(), "/api/node/alarm-limits", fmt.Sprintf(`{"disk_free_min":{"bytes":%d}}`, limit)))
		}
	}
	setLimit(1 << 50)
	left := c.awaitQueued(0, func(int) bool { return true })
	c.awaitQueued(0, func(n int) bool { return n <= left/2 })
	c.killWorkers()
	c.t.Logf("the alarm began with %d jobs at the first stage", left)
	harness.Eventually(c.t, func(ctx context.Context) error {
		var connections []any
		err := c.primary.Node(1).Get(ctx, "/api/connections", &connections)
		if len(connections) > 0 {
			return fmt.Errorf("%d killed workers are still connected", len(connections))
		}
		return err
	})
	setLimit(0)
	c.killWorkers = startWorkers(c.t, c.pair)
}
