//go:build interop

package kombu

import (
	"os/exec"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// celery returns a client that runs the test programs whose file names begin with "celery-".
func celery(plain programs.Client) programs.Client {
	return func(program string, args ...string) *exec.Cmd { return plain("celery-"+program, args...) }
}

func TestNodeKilledUnderCelery(t *testing.T) { celery(client(t)).Failover(t) }

// The test covers results over the rpc backend, failures, retries, chains, groups, intermediate
// states, countdowns, rejected and requeued tasks, and priorities. With quorum queues Celery sets
// no global prefetch, and delays tasks through a chain of 28 queues with TTLs.
func TestFeaturesOfCeleryWithoutRemoteControl(t *testing.T) {
	for _, kind := range []string{"classic", "quorum"} {
		t.Run(kind, func(t *testing.T) { runsTasks(t, celery(client(t)), kind) })
	}
}

func runsTasks(t *testing.T, c programs.Client, kind string) {
	env := []string{"AMQP_URL=" + programs.Broker(t), "CELERY_QUEUES=" + kind}
	c.Start(t, env, "basics", "worker", "one@test", "--without-gossip", "--without-mingle", "--without-heartbeat").Says("ready")
	tasks := c.Start(t, env, "basics", "tasks")
	tasks.Says(
		"result: 5",
		"failed: ValueError no",
		"retried: 2",
		"chain: 6",
		"group: 45",
		"progress: PROGRESS PROGRESS PROGRESS SUCCESS",
		"countdown: kept",
		"dead: reject rejected from basics."+kind,
		"requeued: again",
		"priorities: 9 5 1",
	)
	tasks.Ends()
}

// Two Celery workers discover each other (mingle, gossip) and send events. The library and the
// celery command inspect, control and stop them through their mailboxes.
func TestFeaturesOfCeleryWithRemoteControl(t *testing.T) {
	env := []string{"AMQP_URL=" + programs.Broker(t), "CELERY_CONTROL=yes"}
	var workers []*programs.Program
	for _, host := range []string{"one@test", "two@test"} {
		worker := celery(client(t)).Start(t, env, "basics", "worker", host, "--task-events")
		worker.Says("ready")
		workers = append(workers, worker)
	}
	control := celery(client(t)).Start(t, env, "basics", "control")
	control.Says(
		"ping: one@test two@test",
		"registered: add everywhere fail flaky reject slow steps when",
		"queues: basics.classic",
		"events: task-received task-started task-succeeded",
		"scheduled, revoked: 2",
		"running, terminated: TaskRevokedError terminated",
		"rate limit: new rate limit set successfully new rate limit set successfully",
		"another queue: 3",
		"command line: 2 nodes online. and 2 nodes online.",
	)
	control.Ends()
	celery(client(t)).Start(t, env, "basics", "shutdown").Ends()
	for _, worker := range workers {
		worker.Says("everywhere")
		worker.Ends()
	}
}

// Celery 5.7 stalls behind delayed tasks with RabbitMQ too, so this test uses 5.5.
func TestTasksWithACountdownDoNotBlockALaterCeleryTask(t *testing.T) {
	older := programs.Python(t, "celery-5.5.3-5.5.4", "celery==5.5.3", "kombu==5.5.4")
	older.Start(t, []string{"AMQP_URL=" + programs.Broker(t)}, "celery-countdown").Says("ran at once")
}

func TestKombuAndCeleryOfTwoYearsAgo(t *testing.T) {
	older := programs.Python(t, "celery-5.4.0-5.4.2", "celery==5.4.0", "kombu==5.4.2")
	t.Run("basics", func(t *testing.T) { older.Basics(t, programs.Broker(t), "x") })
	t.Run("failover", func(t *testing.T) { older.Failover(t) })
	t.Run("tasks", func(t *testing.T) { runsTasks(t, celery(older), "classic") }) // quorum queues need 5.5
	t.Run("countdown", func(t *testing.T) {
		celery(older).Start(t, []string{"AMQP_URL=" + programs.Broker(t)}, "countdown").Says("ran at once")
	})
}
