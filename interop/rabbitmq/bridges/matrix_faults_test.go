//go:build interop

package bridges

import (
	"context"
	"os"
	"os/exec"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const (
	// outage is how long a fault lasts: several times a shovel's reconnect-delay.
	outage = 4 * time.Second
	// silence is how long a broker stays unresponsive. It is longer than 20 times the reconnect-delay,
	// and than the shovels' heartbeat timeouts.
	silence = 22 * time.Second
)

// fault injects a failure at the shovels' source or destination while messages are published, and
// repairs it.
type fault struct {
	name     string
	restores bool // a restored cluster has no standby, so these scenarios run without sync
	run      func(s *scenario, x *side)
}

var faults = []fault{
	{name: "full", run: fillUp}, {name: "blocked", run: block}, {name: "deleted", run: deleteQueues}, {name: "silent", run: fallSilent},
	{name: "killed", run: kill}, {name: "promoted", run: promote}, {name: "restored twice", restores: true, run: restoreTwice},
}

// fillUp makes queues refuse publishes. A stream is never full.
func fillUp(s *scenario, x *side) {
	for _, ours := range []bool{true, false} {
		x.call(s.t, ours, "PUT", "/api/policies/VHOST/full",
			`{"pattern":"^(classic|quorum|exchange|stream)\\.","apply-to":"queues","definition":{"max-length":2,"overflow":"reject-publish"}}`)
	}
	s.publish(func() {})
	time.Sleep(outage)
	for _, ours := range []bool{true, false} {
		x.call(s.t, ours, "DELETE", "/api/policies/VHOST/full", "")
	}
}

// block raises resource alarms. Understudy's can be raised only by a restart.
func block(s *scenario, x *side) {
	alarm := func(diskFreeMin, watermark string) {
		x.active.Kill9()
		x.active.Without("--disk-free-min")
		must(s.t, x.active.Start("--disk-free-min", diskFreeMin))
		must(s.t, x.active.WaitReady(s.t.Context()))
		must(s.t, x.rabbit.Ctl("set_vm_memory_high_watermark", watermark))
	}
	alarm("1000000TiB", "0.0001")
	s.publishAround(0, func() { // a blocked source confirms nothing
		time.Sleep(outage)
		alarm("0", "0.6")
	})
}

// deleteQueues deletes the empty queues at the shovels' source or destination, and declares them
// again. Source exchanges are kept, because a shovel cannot receive messages published while it is
// unbound.
func deleteQueues(s *scenario, x *side) {
	s.queues(x, func(ours bool, name, _ string) { x.call(s.t, ours, "DELETE", "/api/queues/VHOST/"+name, "") })
	if x == s.to {
		s.publish(nil)
		time.Sleep(outage)
	}
	s.declare(x)
}

func fallSilent(s *scenario, x *side) {
	s.publish(func() {
		must(s.t, x.active.Pause())
		must(s.t, x.rabbit.Pause())
		time.Sleep(silence)
		must(s.t, x.rabbit.Resume())
		must(s.t, x.active.Resume())
	})
}

func kill(s *scenario, x *side) {
	s.publish(func() {
		x.active.Kill9()
		x.rabbit.Kill9()
		must(s.t, x.active.Start())
		x.rabbit.Start()
		must(s.t, x.active.WaitReady(s.t.Context()))
	})
	s.awaitRunning() // RabbitMQ's queues have their leaders again
}

// promote crashes our primary and promotes its standby. RabbitMQ has no such thing.
func promote(s *scenario, x *side) {
	s.publish(func() {
		x.active.Kill9()
		x.active = x.pair.Standby.Node(1)
		_, err := x.active.Promote(s.t.Context(), "promote")
		must(s.t, err)
		must(s.t, x.active.WaitReady(s.t.Context()))
		x.call(s.t, true, "DELETE", "/api/policies/VHOST/sync", "") // the promoted cluster has no standby
	})
}

// restoreTwice restores our cluster twice from one backup, with other messages in each history.
func restoreTwice(s *scenario, x *side) {
	run := func(args ...string) {
		ctx, cancel := context.WithTimeout(s.t.Context(), harness.Timeout)
		defer cancel()
		if out, err := exec.CommandContext(ctx, harness.Binary(s.t), args...).CombinedOutput(); err != nil {
			s.t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	backup := s.t.TempDir()
	x.pair.Standby.KillAll()
	run("backup", "run", "--source", x.active.Link, "--link-token-file", x.pair.Token, "--to", backup)
	for range 2 {
		x.active.Kill9()
		must(s.t, os.RemoveAll(x.active.Data))
		run("restore", "--from", backup, "--data", x.active.Data, "--peer", x.active.Peer)
		must(s.t, x.active.Start())
		must(s.t, x.active.WaitReady(s.t.Context()))
		x.call(s.t, true, "POST", "/api/go-live", "")
		s.publish(nil)
		s.drain()
	}
}
