package main

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// fakeGo stands in for gotestsum and `go test`. The package's name selects its behaviour.
const fakeGo = `#!/bin/bash
case $* in
*./bad*) echo the reason; exit 1 ;;
*./dies*) kill -9 $$ ;;
*./hangs*) [ -d /proc ] && set -m; sleep 3600 > bin/pipe 2>&1 & wait ;;
*./sends*) echo > bin/pipe ;;
*./receives*) cat bin/pipe ;;
esac
`

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), 0o755))
}

func enterFakeRepository(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "bin/go", fakeGo)
	must(t, syscall.Mkfifo("bin/pipe", 0o600))
	t.Setenv("GO", "bin/go")
}

func fakeSuites(names ...string) []suite {
	var suites []suite
	for _, name := range names {
		suites = append(suites, suite{name: name, tests: []goTest{{dir: name}}})
	}
	return suites
}

func testSettings(out io.Writer) *settings {
	return &settings{jobs: 2, logs: "bin/logs", out: out, progress: io.Discard}
}

func expect(ctx context.Context, t *testing.T, suites []suite, want ...status) {
	t.Helper()
	var out strings.Builder
	b := batch{settings: testSettings(&out)}
	err := b.runSuites(ctx, suites)
	rows := strings.Split(strings.TrimSpace(out.String()), "\n")[1:]
	if !slices.EqualFunc(rows, want, func(row string, s status) bool { return strings.Contains(row, string(s)) }) {
		t.Errorf("want %q, got\n%v", want, &out)
	}
	if wantErr := slices.Contains(want, failed) || slices.Contains(want, interrupted); wantErr != (err != nil) {
		t.Errorf("the results %q end with the error %v", want, err)
	}
}

func TestAFailureCountsAndStopsNoOtherSuite(t *testing.T) {
	enterFakeRepository(t)
	expect(t.Context(), t, fakeSuites("bad", "dies", "good"), failed, failed, passed)
	if log, err := os.ReadFile("bin/logs/bad.log"); !strings.HasSuffix(string(log), "\nthe reason\n") {
		t.Errorf("the log has %q, %v", log, err)
	}
}

func TestSharedSuitesRunSideBySide(t *testing.T) {
	enterFakeRepository(t)
	suites := fakeSuites("sends", "receives")
	suites[0].shared = true
	suites[1].shared = true
	expect(t.Context(), t, suites, passed, passed)
}

func TestTheChildrenOfASuiteEndIfTheRunnerIsKilled(t *testing.T) {
	if os.Getenv("RUNNER_TO_KILL") != "" {
		_, _ = process{args: []string{"sh", "-c", "sleep 3600 > bin/pipe & wait"}}.run(t.Context(), io.Discard)
		return
	}
	self, err := os.Executable()
	must(t, err)
	enterFakeRepository(t)
	runner := exec.Command(self, "-test.run="+t.Name())
	runner.Env = append(os.Environ(), "RUNNER_TO_KILL=1")
	must(t, runner.Start())
	pipe, err := os.Open("bin/pipe") // returns once the child runs
	must(t, err)
	defer pipe.Close()
	must(t, runner.Process.Kill())
	_ = runner.Wait()
	_, err = io.ReadAll(pipe) // returns once the child has exited
	must(t, err)
}

func TestAnInterruptEndsTheChildrenOfASuite(t *testing.T) {
	enterFakeRepository(t)
	ctx, interrupt := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		pipe, err := os.Open("bin/pipe") // returns once the child runs
		interrupt()
		if err == nil {
			_, err = io.ReadAll(pipe) // returns once the child has exited
			_ = pipe.Close()
		}
		ended <- err
	}()
	expect(ctx, t, fakeSuites("hangs", "good"), interrupted, notRun)
	must(t, <-ended)
}
