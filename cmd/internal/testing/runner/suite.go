package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

// A suite is a named set of `go test` commands that are selected, logged and resumed together.
type suite struct {
	name      string
	group     string // a second name that selects the suite
	needs     string // the families that `make clients` installs first
	shared    bool   // the suite may run at the same time as other shared suites
	onRequest bool   // the suite runs only if selected by name, because another suite includes its tests
	binaries  bool   // in prerelease, the tests get the binaries of `make binaries`
	// A background suite needs little processor time. It starts when the suites before it have ended,
	// and the later ones do not wait for it.
	background bool
	tests      []goTest
	make       string // arguments of make, for a suite that is a make target instead of tests
}

// goTest is one call of `go test`.
type goTest struct {
	dir     string
	flags   string   // flags of go test, separated by spaces
	args    []string // arguments of the test binary; one that ends in "=" is left out
	env     []string
	timeout string // 2h if empty, which leaves room for a large RUNS
}

func (g goTest) process() process {
	args := []string{toolchain.Go(), "test", "./" + g.dir, "-json", "-vet=off", "-count=1", "-timeout=" + cmp.Or(g.timeout, "2h")}
	args = append(args, strings.Fields(g.flags)...)
	for _, arg := range g.args {
		if !strings.HasSuffix(arg, "=") {
			args = append(args, arg)
		}
	}
	return process{args: args, env: g.env}
}

func (s suite) makeProcess() process {
	return process{args: append([]string{"make", "--no-print-directory"}, strings.Fields(s.make)...)}
}

func (s suite) commands() []string {
	var commands []string
	if s.make != "" {
		commands = append(commands, s.makeProcess().String())
	}
	for _, g := range s.tests {
		commands = append(commands, g.process().String())
	}
	return commands
}

func (s suite) hasName(name string) bool { return name == s.name || name == s.group }

// namesIn splits a list at commas and spaces.
func namesIn(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

// choose returns the suites with the given names. Without names it returns the target's default suites.
func choose(all []suite, only string) ([]suite, error) {
	names := namesIn(only)
	for _, name := range names {
		if !slices.ContainsFunc(all, func(s suite) bool { return s.hasName(name) }) {
			return nil, fmt.Errorf("no suite is named %q; LIST=1 lists them", name)
		}
	}
	var chosen []suite
	for _, s := range all {
		if (len(names) == 0 && !s.onRequest) || slices.ContainsFunc(names, s.hasName) {
			chosen = append(chosen, s)
		}
	}
	return chosen, nil
}
