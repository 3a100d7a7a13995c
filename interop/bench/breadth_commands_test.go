package bench

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// The goals of TestBreadthOfCommands.
const (
	listingGoalMiB   = 80
	vhostRestoreGoal = 2
)

// make bench ONLY=breadth, or with go test: -run BreadthOfCommands -args -measure -only=breadth
//
// TestBreadthOfCommands reports what the command line spends on large work. Without -measure it is a smoke test.
func TestBreadthOfCommands(t *testing.T) {
	if *measuring && *only != "breadth" {
		return
	}
	t.Run("queues list", measureListing)
	t.Run("vhosts restore of 1 kB", func(t *testing.T) { measureVhostRestore(t, 1000, nil) })
	t.Run("vhosts restore of dead letters", func(t *testing.T) {
		measureVhostRestore(t, 100, amqp.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
	})
}

// spentBy runs a subcommand, and returns its CPU time and its peak memory in MiB. Linux counts the peak of this process too,
// which a child has until it executes its program, so the peak is an upper bound.
func spentBy(t *testing.T, args ...string) (cpu time.Duration, peakMiB int64) {
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), args...)
	cmd.Stderr = t.Output()
	must(t, cmd.Run())
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss >> 10
}

func measureListing(t *testing.T) {
	n, queues := ours(t, 1).Node(1), amount(50_000)
	must(t, n.DeclareQueues(t.Context(), queues))
	debug.FreeOSMemory()
	must(t, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)) // resets this process's peak
	for _, format := range []string{"--json=false", "--json=true"} {
		cpu, peak := spentBy(t, "queues", "list", format, "--admin-url", "http://"+n.Admin)
		t.Logf("queues list %s with %d queues: %d MiB, %.2f s of CPU time", format, queues, peak, cpu.Seconds())
		if *measuring && peak > listingGoalMiB {
			t.Errorf("the goal is at most %d MiB", listingGoalMiB)
		}
	}
}

// measureVhostRestore restores one backup as a whole, and then its only vhost, which counts the time of the node too.
func measureVhostRestore(t *testing.T, bodyBytes int, arguments amqp.Table) {
	c, place := ours(t, 1), t.TempDir()
	n := c.Node(1)
	must(t, n.Put(t.Context(), "/api/queues/%2F/dead", `{"durable":true}`))
	b := backlog{name: "restored", nodes: 1, queues: 1, bytes: bodyBytes, window: 5000, broker: c, length: int64(amount(500_000))}
	b.arguments = arguments
	b.fill(t)
	admin := "--admin-url=http://" + n.Admin
	spentBy(t, "backup", "run", "--to", place, admin)
	whole, _ := spentBy(t, "restore", "--from", place, "--data", filepath.Join(t.TempDir(), "data"))
	x := trial{T: t, pids: []int{n.Pid()}}
	x.settle()
	before := x.cpu()
	command, _ := spentBy(t, "vhosts", "restore", "/", "--as", "again", "--from", place, "--scratch", t.TempDir(), admin)
	x.settle()
	node, messages := x.cpu()-before, time.Duration(b.length)
	ratio := float64(command+node) / float64(whole)
	t.Logf("CPU time for each message: restore %v; vhosts restore %v in the command and %v in the node; ratio %.1f",
		whole/messages, command/messages, node/messages, ratio)
	if *measuring && ratio > vhostRestoreGoal {
		t.Errorf("the goal is a ratio of at most %v", vhostRestoreGoal)
	}
}
