package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

// fakeGo stands in for `go test`. The package's name selects its behaviour.
const fakeGo = `#!/bin/bash
event() { echo "{\"Action\":\"$1\",\"Test\":\"TestIt\",\"Output\":\"text of $1\"}"; }
case $2 in
./good) [ ! -e bin/broken ] && event pass ;;
./bad) event fail; exit 1 ;;
./skips) event pass; event skip ;;
./empty) echo '{"Action":"pass"}' ;;
./dies) event pass; kill -9 $$ ;;
./edits) echo edited > source; event pass ;;
./hangs) [ -d /proc ] && set -m; sleep 3600 > bin/pipe 2>&1 & wait ;;
./sends) event pass > bin/pipe; event pass ;;
./receives) cat bin/pipe ;;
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
	_, err := toolchain.Output("git", "init")
	must(t, err)
	writeFile(t, ".gitignore", "/bin/")
	writeFile(t, "source", "original")
	writeFile(t, "bin/go", fakeGo)
	must(t, syscall.Mkfifo("bin/pipe", 0o600))
	t.Setenv("GO", "bin/go")
	t.Setenv("UNDERSTUDY_BINARY", "bin/understudy")
}

func fakeSuites(names ...string) []suite {
	var suites []suite
	for _, name := range names {
		suites = append(suites, suite{name: name, tests: []goTest{{dir: name}}})
	}
	return suites
}

func jsonSettings(out io.Writer) *settings {
	return &settings{jobs: 2, logs: "bin/logs", json: true, out: out, progress: io.Discard}
}

func expect(ctx context.Context, t *testing.T, resume bool, suites []suite, want ...status) {
	t.Helper()
	var out bytes.Buffer
	b := batch{settings: jsonSettings(&out), resume: resume}
	err := b.runSuites(ctx, suites)
	var got report
	must(t, json.Unmarshal(out.Bytes(), &got))
	if !slices.EqualFunc(got.Suites, want, func(r result, s status) bool { return r.Status == s }) {
		t.Errorf("want %q, got\n%v", want, got)
	}
	if wantErr := slices.Contains(want, failed) || slices.Contains(want, interrupted); wantErr != (err != nil) {
		t.Errorf("the results %q end with the error %v", want, err)
	}
}

func TestEveryKindOfFailureCountsAndStopsNoOtherSuite(t *testing.T) {
	enterFakeRepository(t)
	suites := fakeSuites("bad", "skips", "empty", "dies", "good")
	expect(t.Context(), t, false, suites, failed, failed, failed, failed, passed)
	expect(t.Context(), t, true, suites, failed, failed, failed, failed, passedEarlier)
	if log, err := os.ReadFile("bin/logs/bad.log"); !strings.HasSuffix(string(log), "\ntext of fail") {
		t.Errorf("the log has %q, %v", log, err)
	}
}

func TestResumingCountsOnlyAPassOfTheSameSourceAndOptions(t *testing.T) {
	enterFakeRepository(t)
	suites := fakeSuites("good")
	expect(t.Context(), t, true, suites, passed)
	for name, change := range map[string]func(){
		"an edit":    func() { writeFile(t, "source", "edited") },
		"a new file": func() { writeFile(t, "new", "") },
		"the binary": func() { writeFile(t, "bin/understudy", "rebuilt") },
		"a variable": func() { t.Setenv("INTEROP_PROXY", "changed") },
		"an option":  func() { suites[0].tests[0].args = []string{"-runs=2"} },
	} {
		t.Log(name)
		change()
		expect(t.Context(), t, true, suites, passed)
		expect(t.Context(), t, true, suites, passedEarlier)
	}
}

func TestALaterFailureCancelsAPass(t *testing.T) {
	enterFakeRepository(t)
	expect(t.Context(), t, false, fakeSuites("good"), passed)
	writeFile(t, "bin/broken", "")
	expect(t.Context(), t, false, fakeSuites("good"), failed)
	expect(t.Context(), t, true, fakeSuites("good"), failed)
}

func TestAPassIsNotRecordedIfTheSourceChangesDuringTheRun(t *testing.T) {
	enterFakeRepository(t)
	expect(t.Context(), t, true, fakeSuites("edits"), passed)
	writeFile(t, "source", "original")
	expect(t.Context(), t, true, fakeSuites("edits"), passed)
}

func TestSharedSuitesRunSideBySide(t *testing.T) {
	enterFakeRepository(t)
	suites := fakeSuites("sends", "receives")
	suites[0].shared = true
	suites[1].shared = true
	expect(t.Context(), t, false, suites, passed, passed)
}

func TestLaterSuitesDoNotWaitForABackgroundSuite(t *testing.T) {
	enterFakeRepository(t)
	suites := fakeSuites("sends", "receives")
	suites[0].background = true
	expect(t.Context(), t, false, suites, passed, passed)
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
	expect(ctx, t, false, fakeSuites("hangs", "good"), interrupted, notRun)
	must(t, <-ended)
}
