package pairing

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const drillMetric = "understudy_link_drill_success_timestamp_seconds"

type report struct {
	Result  string
	Seconds float64
	KeptAt  string `json:"kept_at"`
	Checks  []struct{ Name, Result, Detail string }
	Vhosts  []struct {
		Ready          int `json:"messages_ready"`
		Unacknowledged int `json:"messages_unacknowledged"`
	}
}

// drill runs a drill, and returns its report, the report's JSON and the command's error.
func drill(t *testing.T, n *harness.Node, args ...string) (r report, text string, err error) {
	t.Helper()
	text, errs, err := run(t, n, append([]string{"standby", "drill", "--json"}, args...)...)
	if json.Unmarshal([]byte(text), &r) != nil {
		t.Fatalf("no report: %v\n%s%s", err, text, errs)
	}
	return r, text, err
}

func (r report) check(name string) string {
	for _, c := range r.Checks {
		if c.Name == name {
			return c.Result + ": " + c.Detail
		}
	}
	return ""
}

func metric(t *testing.T, n *harness.Node) float64 {
	all, err := n.Metrics(t.Context())
	must(t, err)
	value, ok := all[drillMetric]
	if !ok {
		t.Fatal("the metric is missing")
	}
	return value
}

// holdOne takes a message in a named session, and does not acknowledge it.
func holdOne(t *testing.T, n *harness.Node) {
	conn, err := amqp.DialConfig(n.URL(), amqp.Config{Properties: amqp.Table{"x-session-id": "till-7", "x-session-expiry": "600"}})
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	must(t, err)
	_, _, err = ch.Get("orders", false)
	must(t, err)
}

func TestADrillPromotesACopyWhileReplicationContinues(t *testing.T) {
	parallel(t)
	first := start(t, site(t, size(), 0))
	second := start(t, site(t, size(), 0), "--pair-file", invite(t, first))
	count := 200
	if *long {
		count = 1 << 30 / (16 << 10)
	}
	publish(t, first.Node(1), count, 16<<10)
	holdOne(t, first.Node(1))
	must(t, harness.MakeVhost("http://"+first.Node(1).Admin, "second"))
	succeed(t, first.Node(1), "policies", "set", "sync", ".*", "--apply-to", "vhost", `{"link-confirm":"sync"}`)
	awaitStandby(t, first, second)
	n := second.Node(size())
	_, errs, _ := run(t, first.Node(1), "standby", "drill")
	wantText(t, errs, "not a standby")

	r, text, err := drill(t, n, "--keep", "1h")
	if err != nil || r.Result != "passed" || len(r.Vhosts) != 2 || r.Vhosts[0].Ready != count-1 || r.Vhosts[0].Unacknowledged != 1 {
		t.Fatalf("%v\n%s", err, text)
	}
	t.Logf("the drill took %.1f s", r.Seconds)
	wantText(t, r.check("session"), "passed", "deliveries: 1")
	wantText(t, r.check("messages"), "passed", "2 of 2 vhosts")
	sum := fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
	wantText(t, succeed(t, n, "audit"), sum)
	wantOrders(t, &harness.Node{AMQP: r.KeptAt}, count-1)
	publish(t, first.Node(1), 2, 100) // confirmed only if the standby still replicates
	awaitStandby(t, first, second)

	n.Kill9()
	harness.Eventually(t, func(context.Context) error {
		conn, err := amqp.Dial("amqp://" + r.KeptAt)
		if err == nil {
			return errors.Join(errors.New("the copy has outlived its node"), conn.Close())
		}
		return nil
	})
	must(t, errors.Join(n.Start(), second.WaitReady(harness.Timeout)))
	wantText(t, succeed(t, n, "standby", "drill", "--last"), "passed", "Not tested: the detection", sum)
	if at := metric(t, n); at == 0 || at > float64(time.Now().Unix()) {
		t.Errorf("the metric is %v", at)
	}
	wantNoCopy(t, n)
}

// A drill's copy is a restored node. TestARestoredNodeNeverRunsTheAutomaticBackupsOfItsOriginal
// watches such a node for a minute of simulated time.
func TestADrillLeavesTheAutomaticBackupsAlone(t *testing.T) {
	parallel(t)
	first := start(t, site(t, 1, 0))
	second := start(t, site(t, 1, 0), "--pair-file", invite(t, first))
	publish(t, first.Node(1), 1, 100)
	destination := t.TempDir()
	backups := func() []string {
		names, err := filepath.Glob(filepath.Join(destination, "*", "snapshot-0"))
		must(t, err)
		return names
	}
	succeed(t, first.Node(1), "backup", "set", "--to", destination, "--keep", "1")
	before := backups()
	awaitStandby(t, first, second)
	r, text, err := drill(t, second.Node(1), "--keep", "1h")
	if err != nil || r.Result != "passed" {
		t.Fatalf("%v\n%s", err, text)
	}
	wantOrders(t, &harness.Node{AMQP: r.KeptAt}, 1)
	if after := backups(); len(before) != 1 || !slices.Equal(before, after) {
		t.Errorf("the destination had %q before the drill, and has %q", before, after)
	}
}

func wantNoCopy(t *testing.T, n *harness.Node) {
	t.Helper()
	harness.Eventually(t, func(context.Context) error {
		if _, err := os.Stat(filepath.Join(n.Data, "drill")); err == nil {
			return errors.New("the copy is still there")
		}
		return nil
	})
}

// In a drill, a node runs a copy of its data with the program that is installed at its own path.
// The test installs a script there that damages the copy first.
func TestADrillFailsOnADamagedCopyAndWithoutReplication(t *testing.T) {
	program := filepath.Join(t.TempDir(), "understudy")
	binary, err := os.ReadFile(harness.Binary(t))
	must(t, errors.Join(err, os.WriteFile(program, binary, 0o700)))
	first, second := start(t, site(t, 1, 0)), site(t, 1, 0)
	n := second.Node(1)
	n.SetBinary(program)
	start(t, second, "--pair-file", invite(t, first))
	publish(t, first.Node(1), 50, 1000)
	awaitStandby(t, first, second)
	fails := func(script, check, detail string) {
		t.Helper()
		must(t, os.Remove(program))
		must(t, os.WriteFile(program, fmt.Appendf(nil, "#!/bin/sh\n%s\nexec %q \"$@\"\n", script, harness.Binary(t)), 0o700))
		r, text, err := drill(t, n)
		if err == nil || r.Result != "failed" || metric(t, n) != 0 {
			t.Errorf("%s: %v\n%s", script, err, text)
		}
		wantText(t, r.check(check), "failed", detail)
		wantNoCopy(t, n)
	}
	fails(fmt.Sprintf("printf damage 1<> %q", filepath.Join(n.Data, "drill", "1")), "checksums", "group 1 is damaged")
	fails("echo no memory >&2; exit 0", "copy", "no memory")
	publish(t, first.Node(1), 1, 1000)
	awaitStandby(t, first, second)
	first.KillAll()
	harness.Eventually(t, func(context.Context) error {
		if l, err := n.LinkStatus(t.Context()); err != nil || l.Groups[0].Error == nil {
			return fmt.Errorf("the standby has not noticed: %v", err)
		}
		return nil
	})
	fails("", "replication", "group 0")
}

func TestADrillFailsOnAMessageThatIsDamagedOnTheStandbysDisk(t *testing.T) {
	parallel(t)
	first := start(t, site(t, 1, 0))
	second := start(t, site(t, 1, 0), "--pair-file", invite(t, first))
	awaitStandby(t, first, second)
	publish(t, first.Node(1), 1, 1000)
	publish(t, first.Node(1), 600, 64<<10) // push the first message out of the in-memory cache
	awaitStandby(t, first, second)
	n := second.Node(1)
	segments, err := filepath.Glob(filepath.Join(n.Data, "log", "*"))
	must(t, err)
	atPrimary, err := filepath.Glob(filepath.Join(first.Node(1).Data, "log", "*")) // or the primary would repair the message
	must(t, err)
	damaged := 0
	for _, path := range append(segments, atPrimary...) {
		b, _ := os.ReadFile(path)
		if at := bytes.Index(b, []byte("an order an order")); at >= 0 {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			must(t, err)
			_, err = f.WriteAt([]byte("no"), int64(at))
			must(t, errors.Join(err, f.Close()))
			damaged++
		}
	}
	r, text, err := drill(t, n)
	if damaged == 0 || err == nil || r.Result != "failed" {
		t.Fatalf("%d files were damaged: %v\n%s", damaged, err, text)
	}
	wantText(t, r.check("snapshot"), "failed", "group 1")
}
