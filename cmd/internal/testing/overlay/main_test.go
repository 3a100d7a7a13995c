package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestEveryEditThatDoesNotFitIsNamed(t *testing.T) {
	source := fstest.MapFS{"runtime/proc.go": {Data: []byte("once twice twice")}}
	_, err := apply(source, []edit{
		{name: "fitting", files: "runtime/proc.go", old: "once", new: "$0!"},
		{name: "missing text", files: "runtime/proc.go", old: "never"},
		{name: "ambiguous text", files: "runtime/proc.go", old: "twice"},
		{name: "missing file", files: "runtime/gone.go", old: "once"},
	})
	named := regexp.MustCompile(`the edit "(.*)" does not fit`).FindAllStringSubmatch(fmt.Sprint(err), -1)
	if len(named) != 3 || named[0][1] != "missing text" || named[1][1] != "ambiguous text" || named[2][1] != "missing file" {
		t.Errorf("the error is %v", err)
	}
}

// probe is the test binary of testdata/probe.
type probe string

func buildProbe(t *testing.T, overlay string, flags ...string) probe {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "probe.test")
	args := append([]string{"test", "-c", "-vet=off", "-overlay", overlay, "-o", binary}, flags...)
	if out, err := exec.CommandContext(t.Context(), "go", append(args, "./testdata/probe")...).CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	return probe(binary)
}

func (p probe) run(t *testing.T, collector string, args ...string) (output string, failed bool) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), string(p), append(args, "-test.timeout=2m")...)
	cmd.Dir = "testdata/probe"
	cmd.Env = append(os.Environ(), "GOGC="+collector)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(out), err != nil
}

// results returns the lines of TestSources with results and fingerprints.
func (p probe) results(t *testing.T, collector string, args ...string) []string {
	t.Helper()
	output, failed := p.run(t, collector, append(args, "-test.run=TestSources")...)
	lines := regexp.MustCompile(`(?m)^(result of|replay: .* took) .*$`).FindAllString(output, -1)
	if failed || len(lines) == 0 {
		t.Fatal(output)
	}
	return lines
}

func TestTheOverlay(t *testing.T) {
	overlay, err := write(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	optimized := buildProbe(t, overlay)

	t.Run("a seed repeats with any collector and compiler, and each seed has its own results", func(t *testing.T) {
		forDebugger := buildProbe(t, overlay, "-gcflags=./testdata/probe=-N -l")
		seen := map[string]bool{}
		for seed := range 6 {
			schedule := fmt.Sprint("-schedule=", seed)
			first := optimized.results(t, "400", schedule)
			second := forDebugger.results(t, "20", schedule)
			for _, line := range first {
				if !slices.Contains(second, line) {
					t.Errorf("seed %d does not repeat %q", seed, line)
				}
				if seen[line] && strings.HasPrefix(line, "result") {
					t.Errorf("seed %d has the same %s as an earlier seed", seed, line)
				}
				seen[line] = true
			}
		}
	})

	for _, test := range []string{"TestUpdateBetweenTwoLocks", "TestLateGoroutine"} {
		t.Run("some seed fails "+test+", and its command repeats that", func(t *testing.T) { findAndReplay(t, optimized, test) })
	}

	t.Run("processes pause, stall and drift", func(t *testing.T) {
		for seed := range 10 {
			output, failed := optimized.run(t, "100", "-test.run=TestProcess", fmt.Sprint("-schedule=", seed))
			if failed || strings.Count(output, "fingerprint") != 3 {
				t.Fatal(output)
			}
		}
	})

	t.Run("a program that is not a test refuses to start", func(t *testing.T) {
		program := filepath.Join(t.TempDir(), "main.go")
		if err := os.WriteFile(program, []byte("package main; func main() {}"), 0o644); err != nil {
			t.Fatal(err)
		}
		out, err := exec.CommandContext(t.Context(), "go", "run", "-overlay", overlay, program).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "only for tests") {
			t.Errorf("%v:\n%s", err, out)
		}
	})
}

func findAndReplay(t *testing.T, p probe, test string) {
	command := regexp.MustCompile(`make replay PACKAGE=./cmd/internal/testing/overlay/testdata/probe TEST='(.*)' FLAGS='(\S+) (\S+)'`)
	for seed := range 100 {
		output, failed := p.run(t, "100", "-test.run="+test, fmt.Sprint("-schedule=", seed))
		if !failed {
			continue
		}
		printed := command.FindStringSubmatch(output)
		if printed == nil {
			t.Fatalf("the failure prints no command:\n%s", output)
		}
		output, failed = p.run(t, "20", "-test.run="+printed[1], printed[2], printed[3])
		if !failed || !strings.Contains(output, "has repeated the earlier one") {
			t.Errorf("the replay prints:\n%s", output)
		}
		output, _ = p.run(t, "20", "-test.run="+printed[1], printed[2], "-fingerprint=other")
		if !strings.Contains(output, "DID NOT REPEAT") {
			t.Errorf("a replay with another fingerprint prints:\n%s", output)
		}
		return
	}
	t.Error("100 seeds pass")
}
