package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants"
)

var (
	only    = flag.String("only", "", "a regular expression that selects mutants by their printed text")
	tests   = flag.String("tests", "", "a regular expression that selects tests")
	sample  = flag.Int("sample", 0, "the number of mutants to choose at random; 0 is all")
	seed    = flag.Uint64("seed", 1, "the random seed of the sample")
	effort  = flag.Duration("effort", time.Minute, "the time that one package's tests may spend on one mutant")
	again   = flag.String("again", "", "a file with the output of an earlier run, whose survivors to select")
	short   = flag.Bool("short", true, "run the tests with -short, as make test does")
	own     = flag.Bool("own", false, "run only the tests of each mutant's own package")
	reach   = flag.Bool("reach", false, "only list the mutants that no test reaches, which runs each test once")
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
	set, testersOf, err := load(".")
	if err != nil {
		return err
	}
	chosen, err := choose(set.List)
	if err != nil {
		return err
	}
	var suspects []*suspect
	for _, m := range chosen {
		dirs := testersOf(m)
		if *own {
			dirs = dirs[:1]
		}
		suspects = append(suspects, &suspect{Mutant: m, testers: dirs})
	}
	if err := tryAll(set, suspects); err != nil {
		return err
	}
	fmt.Println("in all:", score(suspects))
	return nil
}

// choose returns the mutants that the flags select, in the order of the source.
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
		earlier := string(text)
		chosen = slices.DeleteFunc(chosen, func(m mutants.Mutant) bool { return !strings.Contains(earlier, m.String()+": survives") })
	}
	if *sample > 0 && *sample < len(chosen) {
		fmt.Printf("choosing %d of %d mutants\n", *sample, len(chosen))
		rand.New(rand.NewPCG(*seed, 0)).Shuffle(len(chosen), func(i, j int) { chosen[i], chosen[j] = chosen[j], chosen[i] })
		chosen = chosen[:*sample]
	}
	slices.SortFunc(chosen, func(a, b mutants.Mutant) int { return a.ID - b.ID })
	return chosen, nil
}
