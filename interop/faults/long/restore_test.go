package long

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/testing/checker"
	"github.com/understudy-mq/understudy/internal/testing/load"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// All vhosts share one Raft group, so the restore competes with the other vhost's clients.
func TestAVhostOfAMillionMessagesIsRestoredBesideItsOriginalUnderLoad(t *testing.T) {
	pair := harness.StartPair(t, harness.PairOptions{Nodes: 3, StandbyNodes: 1, Direct: true, Args: []string{"--groups", "1"}})
	node, place := pair.Source.Node(1), t.TempDir()
	command := func(args ...string) string {
		t.Helper()
		out, err := node.Command(t.Context(), args...)
		must(t, err)
		return out
	}
	command("vhosts", "add", "shop")
	tr := traffic{queue: "orders", messages: scaled(1_000_000), bytes: 100}
	must(t, tr.publish(vhostURL(node, "shop")))
	_, err := node.Do(t.Context(), http.MethodPut, "/api/parameters/shovel/shop/out",
		strings.NewReader(`{"value":{"src-uri":"amqp:///shop","src-queue":"idle","dest-uri":"amqp:///shop","dest-queue":"done"}}`))
	must(t, err)
	command("backup", "run", "--to", place)

	clients, err := load.Start(t.Context(), load.Options{
		URLs: pair.Source.URLs(), Rate: 30, BothProtocols: true, Heartbeat: 10 * time.Second,
		Queues: []load.Queue{{Name: "passing", Producers: 3, Consumers: 3}},
	})
	must(t, err)
	defer clients.Stop()
	bridges, begin := filepath.Join(t.TempDir(), "bridges.json"), time.Now()
	out := command("vhosts", "restore", "shop", "--as", "again", "--from", place, "--scratch", t.TempDir(), "--bridges-to", bridges)
	t.Logf("%d messages of %d bytes restored in %.1f s:\n%s", tr.messages, tr.bytes, time.Since(begin).Seconds(), out)
	checkUndisturbed(t, clients)
	checkAtOrBelow(t, "peak memory of a node", must1(t)(node.VmHWM()), 600<<20)

	must(t, pair.WaitCaughtUp(harness.Timeout))
	must(t, pair.WaitEqual(harness.Timeout))
	must(t, tr.consume(vhostURL(pair.Source.Node(2), "again")))
	awaitOrders(t, node, "again", 0)
	awaitOrders(t, node, "shop", tr.messages)
	checkBridgesStartOnRequest(t, node, bridges)
}

// checkUndisturbed stops the clients. None may have lost its connection or a message.
func checkUndisturbed(t *testing.T, clients *load.Load) {
	t.Helper()
	clients.StopProducers()
	clients.StopConsumers()
	must(t, clients.Drain(t.Context()))
	var slowest time.Duration
	for _, p := range clients.History.Producers {
		for _, a := range p.Attempts {
			slowest = max(slowest, time.Duration(a.OutcomeAt-a.At))
		}
	}
	report := checker.Check(clients.History, clients.Single)
	t.Logf("the other vhost: %d messages confirmed, the slowest after %v; %d connections lost", report.Confirmed, slowest, clients.Breaks())
	if clients.Breaks() > 0 || report.Confirmed == 0 || !report.OK() {
		t.Errorf("the other vhost's clients were disturbed: %v", report)
	}
}

func awaitOrders(t *testing.T, n *harness.Node, vhost string, want int) {
	t.Helper()
	harness.Eventually(t, func(ctx context.Context) error {
		var q struct{ Messages int }
		text, err := n.Do(ctx, http.MethodGet, "/api/queues/"+vhost+"/orders", nil)
		if err != nil || json.Unmarshal(text, &q) != nil || q.Messages != want {
			return fmt.Errorf("%s has %d orders, want %d (error: %v)", vhost, q.Messages, want, err)
		}
		return nil
	})
}

// checkBridgesStartOnRequest takes the manual's step that starts the shovels of the vhost "again".
func checkBridgesStartOnRequest(t *testing.T, n *harness.Node, file string) {
	t.Helper()
	shovels := func(ctx context.Context) string {
		text, err := n.Do(ctx, http.MethodGet, "/api/shovels/again", nil)
		must(t, err)
		return string(text)
	}
	if list := shovels(t.Context()); strings.Contains(list, `"out"`) {
		t.Errorf("the restored vhost has a shovel: %s", list)
	}
	text, err := os.ReadFile(file)
	must(t, err)
	must(t, os.WriteFile(file, []byte(strings.ReplaceAll(string(text), "///shop", "///again")), 0o600))
	_, err = n.Command(t.Context(), "definitions", "import", file)
	must(t, err)
	harness.Eventually(t, func(ctx context.Context) error {
		if list := shovels(ctx); !strings.Contains(list, `"running"`) {
			return fmt.Errorf("the shovels are %s", list)
		}
		return nil
	})
}
