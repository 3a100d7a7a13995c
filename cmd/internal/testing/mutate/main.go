package main

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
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

var (
	only    = flag.String("only", "", "a regular expression that selects mutants by their printed text")
	tests   = flag.String("tests", "", "a regular expression that selects tests")
	sample  = flag.Int("sample", 0, "the number of mutants to choose at random; 0 is all")
	seed    = flag.Uint64("seed", 1, "the random seed of the sample")
	effort  = flag.Duration("effort", time.Minute, "the time after which no further test is tried on a mutant")
	charges = flag.Bool("charges", false, "mutate the state machine's charges of steps instead of the conditions of targets.txt")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

func run() error {
	load := safetyMutants
	if *charges {
		load = chargeMutants
	}
	sets, err := load(".")
	if err != nil {
		return err
	}
	dirs := slices.Sorted(maps.Keys(sets))
	var chosen []mutants.Mutant
	for _, dir := range dirs {
		chosen = append(chosen, sets[dir].List...)
	}
	selected := regexp.MustCompile(*only)
	chosen = slices.DeleteFunc(chosen, func(m mutants.Mutant) bool { return !selected.MatchString(m.String()) })
	if *sample > 0 && *sample < len(chosen) {
		fmt.Printf("choosing %d of %d mutants\n", *sample, len(chosen))
		rand.New(rand.NewPCG(*seed, 0)).Shuffle(len(chosen), func(i, j int) { chosen[i], chosen[j] = chosen[j], chosen[i] })
		chosen = chosen[:*sample]
	}
	for _, dir := range dirs {
		set := sets[dir]
		set.List = slices.DeleteFunc(set.List, func(m mutants.Mutant) bool { return !slices.Contains(chosen, m) })
		if err := tryPackage(dir, set); err != nil {
			return err
		}
	}
	return nil
}

func tryPackage(dir string, set *mutants.Set) error {
	if len(set.List) == 0 {
		return nil
	}
	scratch, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	binary, err := set.Build(dir, scratch)
	if err != nil {
		return err
	}
	reaching, err := survey(binary, filepath.Join(scratch, "reached"))
	if err != nil {
		return err
	}
	noticed := 0
	for _, m := range set.List {
		if tried, survives := try(binary, m, reaching[m.ID]); survives {
			fmt.Printf("%v: survives %d of the %d tests that reach it\n", m, tried, len(reaching[m.ID]))
		} else {
			noticed++
		}
	}
	fmt.Printf("%s: the tests notice %d of %d mutants\n", dir, noticed, len(set.List))
	return nil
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
		if out, err := binary.Run(name, *effort, mutant.ReachedVariable+"="+file); err != nil {
			fmt.Printf("%s is left out, because it fails or exceeds -effort without a mutant\n%s", name, out)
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

// try runs tests with a mutant until one fails.
func try(binary *mutants.Binary, m mutants.Mutant, list []passedTest) (tried int, survives bool) {
	slices.SortFunc(list, func(a, b passedTest) int { return cmp.Compare(a.took, b.took) })
	for began := time.Now(); tried < len(list) && time.Since(began) < *effort; tried++ {
		test := list[tried]
		if _, err := binary.Run(test.name, 3*time.Second+10*test.took, fmt.Sprint(mutant.ActiveVariable, "=", m.ID)); err != nil {
			return tried, false
		}
	}
	return tried, true
}
