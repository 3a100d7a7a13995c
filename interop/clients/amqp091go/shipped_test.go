package amqp091go

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

const module = "github.com/rabbitmq/amqp091-go"

// shippedFiles are the files of the module that carry the build tag "integration".
var shippedFiles = []string{"connection_test.go", "integration_test.go", "recovery_test.go"}

// alone names those of the library's own tests that take long enough for a process of their own: in
// `make interop` this one opens and closes 80,000 channels, eight at a time, and on a slow disk
// that takes minutes.
var alone = []string{"TestChannelCounterShouldNotPanicIssue136"}

// verdict is the result of one of the library's tests: pass, fail, skip, or none if its process
// ended first.
type verdict struct{ action, output string }

// alarming names the library's own test that raises a memory alarm with rabbitmqctl. It runs last.
const alarming = "TestConnection_Close_WhenMemoryAlarmIsActive"

func TestShippedIntegrationTestsPass(t *testing.T) {
	node := harness.StartNode(t, harness.Options{})
	dir := copyModule(t, node)
	passShipped(t, dir, node, testNames(t, dir, 90, shippedFiles...))
}

// passShipped runs the named tests of the module in dir, which must all pass.
func passShipped(t *testing.T, dir string, node *harness.Node, names []string) {
	t.Helper()
	binary := buildShipped(t, dir)
	if err := os.Symlink(harness.Binary(t), filepath.Join(dir, "rabbitmqctl")); err != nil {
		t.Fatal(err)
	}
	verdicts := runShipped(t, binary, node, chunks(slices.DeleteFunc(names, func(name string) bool { return name == alarming })))
	maps.Copy(verdicts, runShipped(t, binary, node, [][]string{{alarming}}))
	for name, v := range verdicts {
		if v.action != "pass" {
			t.Errorf("%s: %s\n%s", name, v.action, v.output)
		}
	}
	t.Logf("ran %d shipped tests", len(verdicts))
}

// copyModule copies the client's module and patches the port of the HTTP API.
func copyModule(t *testing.T, node *harness.Node) string {
	t.Helper()
	to := programs.GoModule(t, module)
	_, port, err := net.SplitHostPort(node.Admin)
	if err != nil {
		t.Fatal(err)
	}
	replace(t, to, "recovery_test.go", `"15672"`, `"`+port+`"`)
	replace(t, to, "internal/utils/http.go", "localhost:15672", "127.0.0.1:"+port)
	replace(t, to, "integration_test.go", "j < 10000;", fmt.Sprintf("j < %d;", programs.ChannelsInTurn))
	fixStolenReply(t, to)
	return to
}

// fixStolenReply removes a race from the library, without changing what it sends. Channel.call looks
// up the Go channels for its reply only after sending. If the broker refuses the request and the
// recovery reopens the channel first, the call takes the recovery's channel.open-ok. A test such as
// TestConnectionRecoverySkipAndContinueNoInfiniteLoop then hangs.
func fixStolenReply(t *testing.T, dir string) {
	t.Helper()
	const (
		send   = "\tif err := ch.send(req); err != nil {\n\t\treturn err\n\t}\n\n"
		lookUp = "\t\tch.m.Lock()\n\t\terrors := ch.errors\n\t\trpc := ch.rpc\n\t\tch.m.Unlock()\n"
	)
	replace(t, dir, "channel.go", send+"\tif req.wait() {\n"+lookUp, "if !req.wait() { return ch.send(req) } else {\n"+lookUp+send)
}

func replace(t *testing.T, dir, file, from, to string) {
	t.Helper()
	path := filepath.Join(dir, file)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(text, []byte(from)) {
		t.Fatalf("%s of the module no longer has %s", file, from)
	}
	if err := os.Chmod(path, fs.FileMode(0o644)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, bytes.ReplaceAll(text, []byte(from), []byte(to)), 0o644); err != nil {
		t.Fatal(err)
	}
}

// buildShipped returns the binary of the module's tests.
func buildShipped(t *testing.T, dir string) string {
	t.Helper()
	binary := filepath.Join(dir, "shipped.test")
	if out, err := command(dir, "go", "test", "-vet=off", "-tags", "integration", "-c", "-o", binary, ".").CombinedOutput(); err != nil {
		t.Fatalf("building the module's tests: %v\n%s", err, out)
	}
	return binary
}

func testNames(t *testing.T, dir string, countMin int, files ...string) []string {
	t.Helper()
	var names []string
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Contains(text, []byte("//go:build integration")) {
			t.Fatalf("%s is no longer an integration test", file)
		}
		for _, m := range regexp.MustCompile(`(?m)^func (Test\w+)\(t \*testing\.T\)`).FindAllSubmatch(text, -1) {
			names = append(names, string(m[1]))
		}
	}
	if len(names) < countMin {
		t.Fatalf("found only %d shipped tests", len(names))
	}
	return names
}

// chunks splits the tests into groups, each for a process: slow ones alone, the others by eights.
func chunks(names []string) [][]string {
	var single, rest [][]string
	var open []string
	for _, name := range names {
		if slices.Contains(alone, name) {
			single = append(single, []string{name})
			continue
		}
		if open = append(open, name); len(open) == 8 {
			rest, open = append(rest, open), nil
		}
	}
	if len(open) > 0 {
		rest = append(rest, open)
	}
	return append(single, rest...)
}

// runShipped runs groups of the library's own tests, several at a time: most of them wait more than
// they work.
func runShipped(t *testing.T, binary string, node *harness.Node, groups [][]string) map[string]verdict {
	t.Helper()
	verdicts := map[string]verdict{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	turns := make(chan struct{}, 6)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	for _, group := range groups {
		wg.Go(func() {
			turns <- struct{}{}
			defer func() { <-turns }()
			cmd := exec.CommandContext(ctx, binary, "-test.v", "-test.run", "^("+strings.Join(group, "|")+")$", "-test.timeout", "8m")
			cmd.Dir = filepath.Dir(binary)
			cmd.Env = append(os.Environ(), "AMQP_URL="+node.URL(), "UNDERSTUDY_DATA="+node.Data,
				"RABBITMQ_RABBITMQCTL_PATH="+filepath.Join(cmd.Dir, "rabbitmqctl"))
			out, _ := cmd.CombinedOutput() // the verdicts are in the output
			mu.Lock()
			defer mu.Unlock()
			for _, name := range group {
				verdicts[name] = evaluate(name, string(out))
			}
		})
	}
	wg.Wait()
	return verdicts
}

// evaluate finds a test's verdict in what its process printed.
func evaluate(name, out string) verdict {
	for action, word := range map[string]string{"pass": "PASS", "fail": "FAIL", "skip": "SKIP"} {
		end := strings.Index(out, fmt.Sprintf("--- %s: %s (", word, name))
		if end < 0 {
			continue
		}
		begin := max(0, strings.LastIndex(out[:end], "=== RUN   "+name+"\n"))
		after := out[end:]
		if next := strings.Index(after, "\n=== RUN "); next >= 0 {
			after = after[:next]
		}
		return verdict{action, out[begin:end] + after}
	}
	return verdict{"no verdict", out[max(0, len(out)-4000):]}
}

func TestVerdictsAreParsedFromTestOutput(t *testing.T) {
	out := "=== RUN   TestA\n--- PASS: TestA (0.1s)\n=== RUN   TestB\n    x.go:1: bad\n--- FAIL: TestB (0.1s)\n=== RUN   TestC\n--- SKIP: TestC (0.0s)\npanic: oh\n"
	for name, want := range map[string]string{"TestA": "pass", "TestB": "fail", "TestC": "skip", "TestD": "no verdict"} {
		if got := evaluate(name, out); got.action != want {
			t.Errorf("%s: %+v, want %s", name, got, want)
		}
	}
	if got := evaluate("TestB", out); !strings.Contains(got.output, "x.go:1: bad") || strings.Contains(got.output, "TestA") {
		t.Errorf("output of TestB: %q", got.output)
	}
}

func command(dir, name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	return cmd
}
