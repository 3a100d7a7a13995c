package main

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants/mutant"
	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

var (
	since   = flag.String("since", "main", "mutate the safety code that differs from this commit")
	only    = flag.String("only", "", "a regular expression that selects mutants by their printed text")
	tests   = flag.String("tests", "", "a regular expression that selects tests")
	sample  = flag.Int("sample", 0, "the number of mutants to choose at random; 0 is all")
	seed    = flag.Uint64("seed", 1, "the random seed of the sample")
	effort  = flag.Duration("effort", time.Minute, "the processor time that the tests may spend on one mutant")
	again   = flag.String("again", "", "a file with the output of an earlier run, whose survivors to select")
	short   = flag.Bool("short", true, "run only the tests of make test, with -short")
	list    = flag.Bool("list", false, "only print the chosen mutants")
	charges = flag.Bool("charges", false, "mutate all of the state machine's charges of steps instead of a change")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

func run() error {
	set := mutants.New(".")
	if err := find(set); err != nil {
		return err
	}
	if len(set.List) >= len(mutant.Reached) {
		return fmt.Errorf("mutant.Reached is too short for %d mutants", len(set.List))
	}
	chosen, err := choose(set.List)
	if err != nil {
		return err
	}
	byDir := map[string][]mutants.Mutant{}
	for _, m := range chosen {
		dir := path.Dir(m.File)
		if *charges {
			dir = "core" // it replays the releases' logs
		}
		byDir[dir] = append(byDir[dir], m)
		if *list {
			fmt.Println(m)
		}
	}
	if *list {
		return nil
	}
	noticed, err := tryAll(set, byDir)
	if err == nil {
		fmt.Printf("in all: the tests notice %d of %d mutants\n", noticed, len(chosen))
	}
	return err
}

// find lists the mutants of the change.
func find(set *mutants.Set) error {
	if *charges {
		return set.AddStateMachine(mutants.Charges)
	}
	changed, err := readChange(*since, flag.Args())
	if err != nil || len(changed) == 0 {
		return err
	}
	dirs := map[string]bool{}
	for file := range changed {
		dirs[path.Dir(file)] = true
	}
	return set.AddPackages(slices.Collect(maps.Keys(dirs)), ^mutants.Charges, changed.has)
}

// choose returns the mutants that the flags select, in the order of their files and lines.
func choose(all []mutants.Mutant) ([]mutants.Mutant, error) {
	selected, err := regexp.Compile(*only)
	if err != nil {
		return nil, err
	}
	chosen := slices.DeleteFunc(slices.Clone(all), func(m mutants.Mutant) bool { return !selected.MatchString(m.String()) })
	if *again != "" {
		text, err := os.ReadFile(*again)
		if err != nil {
			return nil, err
		}
		earlier := regexp.MustCompile(`\.go:\d+: `).ReplaceAllString(string(text), ".go ") // the lines may have moved
		chosen = slices.DeleteFunc(chosen, func(m mutants.Mutant) bool {
			return !strings.Contains(earlier, m.File+" "+m.Change+": survives")
		})
	}
	if *sample > 0 && *sample < len(chosen) {
		fmt.Printf("choosing %d of %d mutants\n", *sample, len(chosen))
		rand.New(rand.NewPCG(*seed, 0)).Shuffle(len(chosen), func(i, j int) { chosen[i], chosen[j] = chosen[j], chosen[i] })
		chosen = chosen[:*sample]
	}
	slices.SortFunc(chosen, func(a, b mutants.Mutant) int {
		return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line, a.ID-b.ID)
	})
	return chosen, nil
}

// shortTier returns the names of the tests of make test, by directory.
func shortTier() (tier map[string][]string, err error) {
	out, err := toolchain.Output(toolchain.Go(), "run", "./cmd/internal/testing/runtests", "list")
	if err == nil {
		err = json.Unmarshal([]byte(out), &tier)
	}
	return tier, err
}
