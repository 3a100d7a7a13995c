//go:build interop

package kombu

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

const (
	tasks = 100
	queue = "session.q"
)

// The node is killed while a worker runs its first task and holds the others. This worker must run
// each task exactly once, and a second worker on the queue must get none. The worker must regain
// its exclusive remote-control queue without delay.
//
// This works only for a worker with one connection: the solo pool, without gossip, mingle and heartbeats.
// The manual therefore suggests no session for Celery, but such workers must keep working.
func TestSessionKeepsTheTasksOfACeleryWorkerThatLosesItsNode(t *testing.T) {
	cluster := harness.Start(t, harness.Options{Nodes: 3})
	p := client(t).Start(t, append(programs.Addresses(t, cluster), "AMQP_SESSION=celery-worker"), "celery-session")
	p.Says("ran 1")
	holds(t, cluster, tasks)
	rival := programs.StartRival(t, cluster, queue)
	programs.KillAttached(t, cluster, rival.Node())
	p.Tell("it is dead")
	ran := map[string]int{"1": 1}
	for len(ran) < tasks {
		line, more := p.Line()
		number, isTask := strings.CutPrefix(line, "ran ")
		if !more || !isTask {
			t.Fatalf("after %d tasks the worker says %q", len(ran), line)
		}
		number = strings.TrimSuffix(number, " again")
		ran[number]++
		if ran[number] > 1 {
			t.Errorf("task %s was run twice", number)
		}
	}
	holds(t, cluster, 0)
	rival.Stop()
}

func TestSessionKeepsTheExclusiveQueueOfADefaultKombuConsumer(t *testing.T) {
	cluster := harness.Start(t, harness.Options{Nodes: 3})
	p := client(t).Start(t, append(programs.Addresses(t, cluster), "AMQP_SESSION=consumer"), "session")
	p.Says("held")
	programs.KillAttached(t, cluster)
	p.Says("held")
}

// holds waits until count messages are unacknowledged and none is ready.
func holds(t *testing.T, c *harness.Cluster, count int64) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		q, err := c.Running()[0].Queue(ctx, queue)
		if err == nil && (q.Unacked != count || q.Ready != 0) {
			err = fmt.Errorf("%d in flight and %d ready, want %d and none", q.Unacked, q.Ready, count)
		}
		return err
	})
}
