package node

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// plantedOutcome names the environment variable that makes the test below run in a child process,
// and says whether it fails there.
const plantedOutcome = "UNDERSTUDY_TEST_PLANTED"

// closeAClient runs a node that closes a client, and then logs more lines than the test's log keeps.
func closeAClient(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	closed := dial(t, n).NotifyClose(make(chan *amqp.Error, 1))
	eventually(t, "the connection is listed", func() bool { return n.clients.Open() == 1 })
	n.clients.CloseAll("a planted reason")
	wantClosed(t, closed, "a planted reason")
	eventually(t, "the connection has ended", func() bool { return n.clients.Open() == 0 })
	n.log.Info("a planted line")
	for i := range 6000 {
		n.log.Debug("a planted detail", "number", i)
	}
	if os.Getenv(plantedOutcome) == "fail" {
		t.Fatal("a planted failure")
	}
}

func TestAFailedTestPrintsTheLogsAndCloseReasons(t *testing.T) {
	if os.Getenv(plantedOutcome) != "" {
		simulate(t, closeAClient)
		return
	}
	t.Parallel()
	const line, reason = `level=INFO msg="a planted line"`, `reason="a planted reason"`
	for _, c := range []struct {
		outcome, level string
		shown, hidden  []string
	}{
		{"pass", "debug", []string{"PASS"}, []string{line, reason}},
		{"fail", "", []string{"a planted failure", "node 1 at 127.0.0.1:", line, reason}, []string{"a planted detail"}},
		{"fail", "debug", []string{line, reason, "number=5999\n", "earlier lines are left out"}, []string{"number=0\n"}},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		child := exec.CommandContext(ctx, os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), plantedOutcome+"="+c.outcome, "UNDERSTUDY_TEST_LOG="+c.level)
		output, err := child.CombinedOutput()
		cancel()
		if (err != nil) != (c.outcome == "fail") {
			t.Fatalf("the test that should %s ended with %v:\n%s", c.outcome, err, output)
		}
		for _, text := range slices.Concat(c.shown, c.hidden) {
			if got, want := strings.Contains(string(output), text), slices.Contains(c.shown, text); got != want {
				t.Errorf("outcome %s, log level %q: the output has %q: %v, want %v", c.outcome, c.level, text, got, want)
			}
		}
	}
}

func TestASimulatedTestGetsTheSamePortsInEveryRun(t *testing.T) {
	var runs [2][]string
	for i := range runs {
		simulate(t, func(t *testing.T) { runs[i] = append(nodetest.Addresses(t, 2), settings(t, 1).Peer) })
	}
	if !slices.Equal(runs[0], runs[1]) || len(slices.Compact(slices.Clone(runs[0]))) != 3 {
		t.Errorf("the runs got the addresses %v", runs)
	}
}
