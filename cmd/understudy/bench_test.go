package main

import (
	"bufio"
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func TestBenchMeasuresAndLeavesNoQueue(t *testing.T) {
	t.Parallel()
	s := serveNode(t)
	bench := []string{"bench", "--amqp-url", s.amqp, "--warmup", "0", "--queues", "2", "--rate", "100", "--duration", "1h"}
	leavesNothing := func() {
		t.Helper()
		if out, _, code := run(t, "queues", "list", "--admin-url", s.admin); code != 0 || strings.Contains(out, "understudy-bench") {
			t.Errorf("exit %d; queues remain:\n%s", code, out)
		}
	}

	cmd := program(t, bench...)
	var out bytes.Buffer
	cmd.Stdout = &out
	progress, err := cmd.StderrPipe()
	if err != nil || cmd.Start() != nil {
		t.Fatal("bench did not start", err)
	}
	for lines, interrupted := bufio.NewScanner(progress), false; lines.Scan(); {
		if !interrupted && !strings.Contains(lines.Text(), " 0 co") {
			interrupted = cmd.Process.Signal(os.Interrupt) == nil
		}
	}
	if err := cmd.Wait(); err != nil || !strings.Contains(out.String(), "P99.9") || !strings.Contains(out.String(), "was interrupted") {
		t.Errorf("%v:\n%s", err, &out)
	}
	leavesNothing()

	if _, text, code := run(t,
		append(bench, "--size", "17MiB", "--unconfirmed", "1", "--prefetch", "1", "--json")...); code != exitFailure ||
		!strings.Contains(text, "publisher: ") || !strings.Contains(text, "406") {
		t.Errorf("a message above the broker's limit: exit %d: %s", code, text)
	}
	leavesNothing()
}

func TestBenchRefusesWrongFlagsBeforeItConnects(t *testing.T) {
	for _, flags := range []string{
		"--size=7", "--size=many", "--size=1GiB", "--queues=0", "--rate=-1", "--unconfirmed=0",
		"--prefetch=65536", "--queue-type=stream", "--duration=0",
	} {
		cmd := root()
		cmd.SetArgs([]string{"bench", "--amqp-url=amqp://127.0.0.1:1", flags})
		name, _, _ := strings.Cut(flags, "=")
		if err := cmd.Execute(); !console.IsUsage(err) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", flags, err)
		}
	}
}
