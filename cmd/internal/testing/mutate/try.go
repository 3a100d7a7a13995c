package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants/mutant"
)

// suspect is a chosen mutant, and its result so far.
type suspect struct {
	mutants.Mutant
	testers         []string // the packages whose tests have yet to run
	reaching, tried int      // numbers of tests
	noticed         bool
}

// tryAll tries each suspect in its next package, until none is left. A further package is thus compiled
// only for survivors, and once for those of all packages.
func tryAll(set *mutants.Set, suspects []*suspect) error {
	for {
		byTester := map[string][]*suspect{}
		for _, s := range suspects {
			if !s.noticed && len(s.testers) > 0 {
				byTester[s.testers[0]] = append(byTester[s.testers[0]], s)
				s.testers = s.testers[1:]
			}
		}
		if len(byTester) == 0 {
			return nil
		}
		for _, dir := range slices.Sorted(maps.Keys(byTester)) {
			if err := tryPackage(set, dir, byTester[dir]); err != nil {
				return err
			}
		}
	}
}

// tryPackage runs the tests in dir, and prints each survivor that has no further package.
func tryPackage(set *mutants.Set, dir string, suspects []*suspect) error {
	scratch, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	var mutated []string
	for _, s := range suspects {
		mutated = append(mutated, path.Dir(s.File))
	}
	binary := &mutants.Binary{}
	if files, _ := filepath.Glob(dir + "/*_test.go"); len(files) > 0 {
		if binary, err = set.Within(mutated).Build(dir, scratch); err != nil {
			return err
		}
	}
	binary.Short = *short
	reaching, err := survey(binary, filepath.Join(scratch, "reached"))
	if err != nil {
		return err
	}
	successes := map[success]bool{}
	for _, s := range suspects {
		s.try(binary, reaching[s.ID], successes)
		if !s.noticed && len(s.testers) == 0 {
			fmt.Printf("%v: survives %d of the %d tests that reach it\n", s.Mutant, s.tried, s.reaching)
		}
	}
	fmt.Printf("%s: %s\n", dir, score(suspects))
	return nil
}

func score(suspects []*suspect) string {
	verb := "notice"
	if *reach {
		verb = "reach"
	}
	noticed := slices.DeleteFunc(slices.Clone(suspects), func(s *suspect) bool { return !s.noticed })
	return fmt.Sprintf("the tests %s %d of %d mutants", verb, len(noticed), len(suspects))
}

// passedTest is a test that has passed without a mutant.
type passedTest struct {
	name string
	took time.Duration
}

// survey runs each test without a mutant, and returns the tests that reach each mutant.
func survey(binary *mutants.Binary, file string) (map[int][]passedTest, error) {
	reaching := map[int][]passedTest{}
	selected := regexp.MustCompile(*tests)
	for _, name := range binary.Tests {
		if !selected.MatchString(name) {
			continue
		}
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			return nil, err
		}
		began := time.Now()
		if out, err := binary.Run(name, max(*effort, time.Minute), mutant.ReachedVariable+"="+file); err != nil {
			fmt.Printf("%s is left out, because it fails or takes too long without a mutant\n%s", name, out)
			continue
		}
		test := passedTest{name, time.Since(began)}
		reached, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		for word := range strings.FieldsSeq(string(reached)) {
			id, _ := strconv.Atoi(word) // package mutant writes only numbers
			reaching[id] = append(reaching[id], test)
		}
	}
	return reaching, nil
}

// success says that a test has noticed a mutant of a file.
type success struct{ test, file string }

// try runs tests with the mutant until one fails. It begins with the quick ones, and favours those that have had a
// success in the mutant's file.
func (s *suspect) try(binary *mutants.Binary, list []passedTest, successes map[success]bool) {
	s.reaching += len(list)
	s.noticed = *reach && len(list) > 0
	cost := func(test passedTest) time.Duration {
		if successes[success{test.name, s.File}] {
			return test.took / 10
		}
		return test.took
	}
	slices.SortFunc(list, func(a, b passedTest) int { return cmp.Compare(cost(a), cost(b)) })
	began := time.Now()
	for _, test := range list {
		if s.noticed || time.Since(began)+test.took > *effort {
			continue
		}
		started, timeout := time.Now(), 3*time.Second+10*test.took
		_, err := binary.Run(test.name, timeout, fmt.Sprint(mutant.ActiveVariable, "=", s.ID))
		if err != nil && time.Since(started) >= timeout { // on a busy host, that may not be the mutant's doing
			fmt.Printf("%v: noticed because %s takes too long\n", s.Mutant, test.name)
		}
		s.tried++
		if err != nil {
			s.noticed = true
			successes[success{test.name, s.File}] = true
		}
	}
}
