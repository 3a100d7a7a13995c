package main

import (
	"bytes"
	"context"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

const simulationDir = "cmd/internal/testing/simulation"

// subject is the tests of one package that a search runs with each seed.
type subject struct {
	dir    string
	tests  string // a regular expression for the name of a test, with "/" before that of a subtest
	flags  string // more flags of the test binary, separated by spaces
	binary string
}

func (s *subject) isSimulation() bool { return path.Clean(s.dir) == simulationDir }

// build compiles the test binary with the overlay for exact replay.
func (s *subject) build(ctx context.Context, common *settings, scratch string, race, cover bool) error {
	common.sayf("building %s for exact replay; the first time takes a few minutes", s.dir)
	overlay, err := toolchain.Overlay()
	if err != nil {
		return err
	}
	s.binary = filepath.Join(scratch, "search.test")
	p := process{args: []string{
		toolchain.Go(), "test", "./" + path.Clean(s.dir), "-c", "-vet=off", "-o", s.binary, "-overlay=" + overlay,
	}}
	if race {
		p.args = append(p.args, "-race")
		p.env = []string{"CGO_ENABLED=1"}
	}
	if cover {
		p.args = append(p.args, "-coverpkg="+coveredPackages)
	}
	_, err = p.run(ctx, common.progress)
	return err
}

// chooseTests selects the default tests, unless the user has named some. Outside the simulation,
// those are all tests that use internal/replay, which only a run of the whole package can tell.
func (s *subject) chooseTests(ctx context.Context, common *settings) error {
	if s.tests != "" {
		return nil
	}
	if s.isSimulation() {
		s.tests = "TestEverything"
		return nil
	}
	common.sayf("running all tests of %s once, to find those in simulated time", s.dir)
	var output bytes.Buffer
	// The verdicts do not matter here, because the chosen tests run again.
	_, _ = process{args: []string{s.binary, "-test.timeout=1h"}, dir: s.dir}.run(ctx, &output)
	var names []string
	for _, match := range toolchain.FingerprintLine.FindAllStringSubmatch(output.String(), -1) {
		names = append(names, match[1])
	}
	if len(names) == 0 || !regexp.MustCompile(`(?m)^(PASS|FAIL)$`).Match(output.Bytes()) {
		return fmt.Errorf("%s has no test in simulated time, or its tests did not finish:\n%s", s.dir, &output)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	common.sayf("%d tests run in simulated time", len(names))
	s.tests = strings.Join(names, "|")
	return nil
}

// process returns the process that runs the tests with one seed.
func (s *subject) process(seed uint64, more ...string) process {
	seedFlags := []string{fmt.Sprint("-schedule=", seed)}
	if s.isSimulation() {
		seedFlags = []string{fmt.Sprint("-seed=", seed), "-seeds=1"}
	}
	pattern := "-test.run=^(" + strings.ReplaceAll(s.tests, "/", ")$/^(") + ")$"
	return process{args: slices.Concat([]string{s.binary, pattern}, seedFlags, more, strings.Fields(s.flags)), dir: s.dir}
}

// fingerprints returns the sorted fingerprints of the runs that a process has finished.
func fingerprints(output string) []string {
	return slices.Sorted(slices.Values(toolchain.FingerprintLine.FindAllString(output, -1)))
}

// replayCommand returns the command that repeats the first failed run in a process's output. A run
// that panics prints its command only at its beginning.
func replayCommand(output string) string {
	commands := regexp.MustCompile(`make replay .*`).FindAllString(output, -1)
	for i, command := range commands {
		if strings.Contains(command, "-fingerprint=") || i == len(commands)-1 {
			return command
		}
	}
	return ""
}
