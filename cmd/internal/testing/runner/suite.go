package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A suite is a named set of `go test` commands that are selected and logged together.
type suite struct {
	name      string
	group     string // a second name that selects the suite
	needs     string // the families that `make clients` installs first
	shared    bool   // the suite may run at the same time as other shared suites
	onRequest bool   // the suite runs only if selected by name, because another suite includes its tests
	tests     []goTest
}

// goTest is one call of `go test`.
type goTest struct {
	dir     string
	flags   string   // flags of go test, separated by spaces
	args    []string // arguments of the test binary; one that ends in "=" is left out
	env     []string
	timeout string // 2h if empty, which leaves room for a large RUNS
}

// arguments returns the arguments of `go test`.
func (g goTest) arguments() []string {
	args := []string{"./" + g.dir, "-vet=off", "-count=1", "-timeout=" + cmp.Or(g.timeout, "2h")}
	if !strings.HasPrefix(g.dir, "interop/") { // black-box tests run the binary as it is released
		args = append(args, "-tags=assertions")
	}
	args = append(args, strings.Fields(g.flags)...)
	for _, arg := range g.args {
		if !strings.HasSuffix(arg, "=") {
			args = append(args, arg)
		}
	}
	return args
}

func (g goTest) String() string {
	return strings.Join(slices.Concat(g.env, []string{"go test"}, g.arguments()), " ")
}

// listOf returns the rows of a table of the suites and their commands.
func listOf(suites []suite) []string {
	rows := []string{"SUITE\tGROUP\tDEFAULT\tCOMMAND"}
	for _, s := range suites {
		for _, test := range s.tests {
			rows = append(rows, fmt.Sprintf("%s\t%s\t%v\t%v", s.name, s.group, !s.onRequest, test))
		}
	}
	return rows
}

func (s suite) hasName(name string) bool { return name == s.name || name == s.group }

// choose returns the suites with the given names. Without names it returns the target's default suites.
func choose(all []suite, only string) ([]suite, error) {
	names := strings.Fields(strings.ReplaceAll(only, ",", " "))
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
