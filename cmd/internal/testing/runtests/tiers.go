package main

import (
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

// The tiers. Every test is in exactly one of the first two.
const (
	tierShort = "short"
	tierRest  = "rest"
	tierAll   = "all"
)

//go:embed rest.txt
var restText string

// rest holds the tests that are not in the short tier. Its keys are the directories of packages.
type rest struct {
	whole map[string]bool
	tests map[string][]string
}

// parseRest reads the format of rest.txt. It returns an error for each line that has no effect.
func parseRest(text string, existing inventory) (r rest, err error) {
	r = rest{map[string]bool{}, map[string][]string{}}
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		if fields := strings.Fields(line); len(fields) > 0 && !r.add(fields, existing) {
			err = errors.Join(err, fmt.Errorf("rest.txt: %q moves no test: correct or remove the line", strings.TrimSpace(line)))
		}
	}
	return r, errors.Join(err, r.checkNames(existing))
}

// add applies a line, and reports whether that has changed a test's tier.
func (r rest) add(fields []string, existing inventory) (changed bool) {
	if len(fields) > 1 {
		dir, test := fields[0], strings.Join(fields[1:], " ")
		changed = slices.Contains(existing[dir], test) && !slices.Contains(r.tests[dir], test)
		r.tests[dir] = append(r.tests[dir], test)
		return changed
	}
	if file := fields[0]; strings.HasSuffix(file, "_test.go") {
		tests, _ := testsOfFile(file) // a missing file moves no test
		for _, test := range tests {
			changed = r.add([]string{filepath.Dir(file), test}, existing) || changed
		}
		return changed
	}
	pattern, excepted := strings.CutPrefix(fields[0], "!")
	parent, recursive := strings.CutSuffix(pattern, "/...")
	for dir := range existing {
		if dir == parent || (recursive && strings.HasPrefix(dir, parent+"/")) {
			changed = changed || r.whole[dir] == excepted
			r.whole[dir] = !excepted
		}
	}
	return changed
}

// checkNames refuses a listed test with an unlisted namesake. Go applies -skip to all packages, so the
// namesake would run in no tier.
func (r rest) checkNames(existing inventory) (err error) {
	listed := r.names(slices.Collect(maps.Keys(r.tests)))
	for dir, tests := range existing {
		if r.whole[dir] && r.tests[dir] != nil {
			err = errors.Join(err, fmt.Errorf("rest.txt lists all of %s: remove the lines of its single tests", dir))
		}
		for _, test := range tests {
			if !r.whole[dir] && slices.Contains(listed, test) && !slices.Contains(r.tests[dir], test) {
				err = errors.Join(err, fmt.Errorf("rest.txt lists %s of another package than %s: rename one, or list both", test, dir))
			}
		}
	}
	return err
}

func (r rest) names(dirs []string) (names []string) {
	for _, dir := range dirs {
		names = append(names, r.tests[dir]...)
	}
	return names
}

// short returns the tests of the short tier.
func (r rest) short(existing inventory) inventory {
	short := inventory{}
	for dir, tests := range existing {
		listed := func(test string) bool { return r.whole[dir] || slices.Contains(r.tests[dir], test) }
		short[dir] = slices.DeleteFunc(slices.Clone(tests), listed)
	}
	return short
}

// selections returns the arguments of each `go test` that runs a tier's share of the given packages.
func (r rest) selections(tier string, dirs []string) ([][]string, error) {
	listed := "^(" + strings.Join(r.names(dirs), "|") + ")$"
	switch tier {
	case tierAll:
		return selection(dirs, func(string) bool { return true }), nil
	case tierShort:
		return selection(dirs, func(dir string) bool { return !r.whole[dir] }, "-skip="+listed), nil
	case tierRest:
		return slices.Concat(
			selection(dirs, func(dir string) bool { return r.whole[dir] }),
			selection(dirs, func(dir string) bool { return r.tests[dir] != nil }, "-run="+listed),
		), nil
	}
	return nil, fmt.Errorf("the tier is %q, want %s, %s or %s", tier, tierShort, tierRest, tierAll)
}

// selection returns one list of the flags and the wanted packages, or none if no package is wanted.
func selection(dirs []string, wanted func(dir string) bool, flags ...string) [][]string {
	var packages []string
	for _, dir := range dirs {
		if wanted(dir) {
			packages = append(packages, "./"+dir)
		}
	}
	if packages == nil {
		return nil
	}
	return [][]string{append(flags, packages...)}
}
