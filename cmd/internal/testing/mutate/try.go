package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants/mutant"
)

// oneProcessor keeps idle threads from spinning while a test's goroutines take turns.
const oneProcessor = "GOMAXPROCS=1"

// tryAll tries the mutants with the tests of their directories. It prints the survivors, and counts the others.
func tryAll(set *mutants.Set, byDir map[string][]mutants.Mutant) (noticed int, err error) {
	tier, err := shortTier()
	if err != nil {
		return 0, err
	}
	for _, dir := range slices.Sorted(maps.Keys(byDir)) {
		set.Plant(byDir[dir])
		n, err := tryPackage(set, dir, byDir[dir], tier[dir])
		if err != nil {
			return 0, err
		}
		fmt.Printf("%s: the tests notice %d of %d mutants\n", dir, n, len(byDir[dir]))
		noticed += n
	}
	return noticed, nil
}

func tryPackage(set *mutants.Set, dir string, planted []mutants.Mutant, names []string) (noticed int, err error) {
	scratch, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(scratch)
	t := trial{reaching: map[int][]passedTest{}, successes: map[success]bool{}}
	if len(names) > 0 {
		if t.binary, err = set.Build(dir, scratch); err != nil {
			return 0, err
		}
		t.binary.Short = *short
		if !*short {
			names = t.binary.Tests
		}
	}
	if err := t.survey(names, filepath.Join(scratch, "reached")); err != nil {
		return 0, err
	}
	for _, m := range planted {
		if t.notices(m) {
			noticed++
		}
	}
	return noticed, nil
}

// trial tries the mutants of one test binary.
type trial struct {
	binary    *mutants.Binary
	reaching  map[int][]passedTest // by mutant
	successes map[success]bool
}

// passedTest is a test that has passed without a mutant.
type passedTest struct {
	name      string
	wall, cpu time.Duration
}

// success says that a test has noticed a mutant of a file.
type success struct{ test, file string }

// survey runs each test without a mutant, and records which mutants would have changed a value in it.
func (t *trial) survey(names []string, file string) error {
	selected, err := regexp.Compile(*tests)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !selected.MatchString(name) {
			continue
		}
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			return err
		}
		result, err := t.binary.Run([]string{name}, 5*time.Minute, max(*effort, time.Minute), oneProcessor, mutant.ReachedVariable+"="+file)
		if err != nil {
			fmt.Printf("%s is left out, because it fails or takes too long without a mutant\n%s", name, result.Output)
			continue
		}
		reached, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		for word := range strings.FieldsSeq(string(reached)) {
			id, _ := strconv.Atoi(word) // package mutant writes only numbers
			t.reaching[id] = append(t.reaching[id], passedTest{name, result.Wall, result.CPU})
		}
	}
	return nil
}

var failedTest = regexp.MustCompile(`--- FAIL: (\w+)`)

// notices runs tests with a mutant until one fails, and prints a survivor. It begins with the quick tests, and favours those that
// have had a success in the mutant's file. Each process runs twice as many as the one before.
func (t *trial) notices(m mutants.Mutant) bool {
	cost := func(test passedTest) time.Duration {
		if t.successes[success{test.name, m.File}] {
			return test.cpu / 10
		}
		return test.cpu
	}
	var affordable []passedTest
	left := *effort
	slices.SortFunc(t.reaching[m.ID], func(a, b passedTest) int { return cmp.Compare(cost(a), cost(b)) })
	for _, test := range t.reaching[m.ID] {
		if test.cpu <= left {
			affordable = append(affordable, test)
			left -= test.cpu
		}
	}
	for from := 0; from < len(affordable); from = 2*from + 1 {
		var names []string
		wall, cpu := 5*time.Second, time.Second
		for _, test := range affordable[from:min(2*from+1, len(affordable))] {
			names = append(names, test.name)
			wall += 20 * test.wall
			cpu += 4 * test.cpu
		}
		result, err := t.binary.Run(names, wall, cpu, oneProcessor, fmt.Sprint(mutant.ActiveVariable, "=", m.ID))
		if result.Killed { // on a busy host, that may not be the mutant's doing
			fmt.Printf("%v: noticed because a test takes too long\n", m)
		}
		if match := failedTest.FindSubmatch(result.Output); match != nil {
			t.successes[success{string(match[1]), m.File}] = true
		}
		if err != nil {
			return true
		}
	}
	fmt.Printf("%v: survives %d of the %d tests that reach it\n", m, len(affordable), len(t.reaching[m.ID]))
	return false
}
