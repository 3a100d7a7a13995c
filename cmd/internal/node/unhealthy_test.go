package node

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core/entry"
)

// startPoisoned starts a node that calls effect when it applies a publish of "poison".
func startPoisoned(t *testing.T, c config.Config, effect func()) *Node {
	o := options(t, c)
	o.BeforeCommand = func(rest []byte) {
		cmd, _, _ := entry.Next(rest)
		if p, ok := cmd.(*entry.Publish); ok && bytes.HasSuffix(p.Record, []byte("poison")) {
			effect()
		}
	}
	return startWith(t, o)
}

func explode() { panic("injected") }

// poison stores a message in vhost /, makes a vhost in the other group, and publishes "poison".
func poison(t *testing.T, n *Node) {
	t.Helper()
	nodetest.Call(t, n, "PUT", "/api/vhosts/other", "{}", 201)
	c := nodetest.Dial(t, n)
	nodetest.Send(t, c, "q", "before")
	ch, err := c.Channel()
	succeed(t, err)
	succeed(t, ch.Publish("", "q", false, false, amqp.Publishing{Body: []byte("poison")}))
}

// servesTheRest checks that the node is not ready, and that monitoring and the other group work.
func servesTheRest(t *testing.T, n *Node, problem string, paths ...string) (problems string) {
	t.Helper()
	nodetest.Eventually(t, problem, func() bool {
		_, problems = nodetest.Ask(t, n, "/api/problems")
		return strings.Contains(problems, problem)
	})
	nodetest.Call(t, n, "GET", "/health/ready", "", 503)
	for _, path := range append(paths, "/metrics", "/api/overview", "/api/nodes", "/api/vhosts", "/health/live") {
		nodetest.Call(t, n, "GET", path, "", 200)
	}
	nodetest.Send(t, nodetest.InVhost(t, n, "other"), "q", "served")
	return problems
}

func skip(t *testing.T, problems string, settings ...config.Config) {
	t.Helper()
	id := regexp.MustCompile(`vhost \\"/\\", user \\"guest\\", command id ([\d-]+)`).FindStringSubmatch(problems)
	if id == nil || !strings.Contains(problems, "entry ") {
		t.Fatalf("entry, vhost, user or command are not named: %s", problems)
	}
	for _, c := range settings {
		succeed(t, os.WriteFile(filepath.Join(c.Data, skipFile), []byte("# a comment\n"+id[1]+"\n"), 0o600))
	}
}

func keptTheRest(t *testing.T, n *Node) {
	t.Helper()
	c := nodetest.Dial(t, n)
	nodetest.Send(t, c, "q", "after")
	if got := nodetest.Take(t, c, "q") + " " + nodetest.Take(t, c, "q"); got != "before after" {
		t.Errorf("the queue held %q", got)
	}
}

func TestAPanicInApplyStopsOneGroupUntilTheCommandIsSkipped(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c, follower := pair(t)
		n, standby := startPoisoned(t, c, explode), startPoisoned(t, follower, explode)
		nodetest.Ready(t, n, standby)
		poison(t, n)
		servesTheRest(t, n, "group-stopped", "/api/queues")
		nodetest.Stop(t, n)

		n = startPoisoned(t, c, explode)
		nodetest.Ready(t, n)
		problems := servesTheRest(t, n, "group-stopped", "/api/queues")
		if _, err := nodetest.DialVhost(n, "/"); err == nil {
			t.Error("a client of the stopped group was let in")
		}
		nodetest.Stop(t, n)
		nodetest.Stop(t, standby)

		skip(t, problems, c, follower)
		n, standby = startPoisoned(t, c, explode), startPoisoned(t, follower, explode)
		nodetest.Ready(t, n, standby)
		keptTheRest(t, n)
		follows(t, n, standby)
	})
}

func TestAStoppedGroupStopsOnlyItsOwnBridges(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := startPoisoned(t, settings(t, 1), explode)
		nodetest.Ready(t, n)
		poison(t, n)
		servesTheRest(t, n, "group-stopped")
		nodetest.Call(t, n, "PUT", "/api/parameters/shovel/other/s",
			`{"value":{"src-uri":"amqp:///other","src-queue":"q","dest-uri":"amqp:///other","dest-queue":"to"}}`, 201)
		nodetest.Eventually(t, "the shovel has moved the message", func() bool {
			_, queue := nodetest.Ask(t, n, "/api/queues/other/to")
			return strings.Contains(queue, `"messages":1,`)
		})
	})
}

func TestReplicasAreEqualAfterSkippingACommand(t *testing.T) {
	simulate(t, func(t *testing.T) {
		settings := nodetest.Together(t, 3)
		startAll := func() (nodes []*Node) {
			for _, c := range settings {
				nodes = append(nodes, startPoisoned(t, c, explode))
			}
			nodetest.Ready(t, nodes...)
			return nodes
		}
		nodes := startAll()
		poison(t, nodes[0])
		var problems string
		nodetest.Eventually(t, "the group stops", func() bool {
			_, problems = nodetest.Ask(t, nodes[0], "/api/problems")
			return strings.Contains(problems, "group-stopped")
		})
		skip(t, problems, settings...)
		for _, n := range nodes {
			nodetest.Stop(t, n)
		}
		nodes = startAll()
		keptTheRest(t, nodes[1])
		nodetest.Eventually(t, "the replicas are equal", func() bool {
			g := nodetest.VhostOf(t, nodes[0], "/").Group
			return local(nodes[0], g).State.Fingerprint() == local(nodes[1], g).State.Fingerprint() &&
				local(nodes[1], g).State.Fingerprint() == local(nodes[2], g).State.Fingerprint()
		})
	})
}

// The stuck group holds a mutex, which would stop simulated time.
func TestAStuckGroupIsNotReadyAndHoldsUpNothingElse(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)
	n := startPoisoned(t, c, explode) // leaves the entry in the log, to be replayed
	nodetest.Ready(t, n)
	poison(t, n)
	servesTheRest(t, n, "group-stopped")
	nodetest.Stop(t, n)

	stuck := make(chan struct{})
	release := sync.OnceFunc(func() { close(stuck) })
	defer release()
	n = startPoisoned(t, c, func() { <-stuck })
	nodetest.Ready(t, n)
	servesTheRest(t, n, "group-stalled", "/metrics/per-object")
	release()
	nodetest.Eventually(t, "the node is ready", func() bool { return n.Ready() == nil })
}
