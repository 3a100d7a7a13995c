package simulation

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

var (
	forFlag    = flag.Duration("for", 0, "run successive seeds of TestEverything for this long")
	shrinkFlag = flag.Bool("shrink", false, "reduce the faults of -seed, or with -for those of the first seed that fails")
	faultsFlag = flag.String("faults", "", "run only the faults of TestEverything with these numbers, such as 2,7; or "+noFaults)
)

const (
	noFaults = "none"
	// shrinkTries is the number of runs that must pass before a shortened schedule of faults counts as
	// not reproducing a failure.
	shrinkTries = 4
	stepFormat  = "fault %d: %v"
)

// stepLine matches the line that announces a numbered fault in a run's printed schedule.
var stepLine = regexp.MustCompile(`(?m)^ *[0-9.]+  fault (\d+): (.*)$`)

func stepSelected(number int) bool {
	return *faultsFlag == "" || slices.Contains(strings.Split(*faultsFlag, ","), strconv.Itoa(number))
}

// Search runs a scenario with several seeds. With -for it tries new seeds for that long, and with
// -shrink it minimizes the faults of a failing seed.
func Search(t *testing.T, seeds int, scenario func(*World)) {
	switch {
	case *forFlag > 0:
		if failed := runFor(t, *forFlag, scenario); *shrinkFlag && len(failed) > 0 {
			shrink(t, failed[0])
		}
	case *shrinkFlag:
		shrink(t, *seedFlag)
	default:
		Run(t, seeds, scenario)
	}
}

// runFor starts seeds until the time is over, and returns those that have failed.
func runFor(t *testing.T, duration time.Duration, scenario func(*World)) (failed []uint64) {
	began, before := time.Now(), processorTime()
	var simulated time.Duration
	for seed := *seedFlag; time.Since(began) < duration; seed++ {
		fmt.Printf("seed %d begins\n", seed) // a panic ends the process without a report
		replay := replayCommand(t, seed, *faultsFlag)
		if !t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { simulated += runSeed(t, seed, replay, scenario) }) {
			failed = append(failed, seed)
		}
		fmt.Printf("%v of %v: %d seeds passed, %d failed; %.2f simulated hours, or %.0f per CPU hour\n",
			time.Since(began).Round(time.Second), duration, int(seed-*seedFlag)+1-len(failed), len(failed),
			simulated.Hours(), simulated.Hours()/(processorTime()-before).Hours())
	}
	if len(failed) > 0 {
		t.Errorf("these seeds have failed: %v", failed)
	}
	return failed
}

// shrink fails the test with the shortest schedule of faults in which a seed fails, if it fails at
// all.
func shrink(t *testing.T, seed uint64) {
	report, failed := failsInChild(t, seed, *faultsFlag)
	if !failed {
		fmt.Printf("seed %d has passed %d times, so there is nothing to shrink\n", seed, shrinkTries)
		return
	}
	var steps []string
	for _, match := range stepLine.FindAllStringSubmatch(report, -1) {
		steps = append(steps, match[1])
	}
	steps = fewest(steps, func(candidate []string) bool {
		output, failed := failsInChild(t, seed, faultList(candidate))
		fmt.Printf("seed %d with the faults %s: failed=%v\n", seed, faultList(candidate), failed)
		if failed {
			report = output
		}
		return failed
	})
	t.Errorf("%s\nseed %d needs %d of its faults to fail; replay them with\n\t%s",
		report, seed, len(steps), replayCommand(t, seed, faultList(steps)))
}

// fewest removes faults from a failing schedule, in ever smaller portions, until no single one can
// go without ending the failure.
func fewest(steps []string, fails func([]string) bool) []string {
	for size := len(steps); size > 0; {
		before := len(steps)
		for at := 0; at < len(steps); {
			if rest := slices.Delete(slices.Clone(steps), at, min(at+size, len(steps))); fails(rest) {
				steps = rest
			} else {
				at += size
			}
		}
		if size > 1 || len(steps) == before {
			size /= 2
		}
	}
	return steps
}

func faultList(steps []string) string {
	if len(steps) == 0 {
		return noFaults
	}
	return strings.Join(steps, ",")
}

// failsInChild runs a schedule of faults up to shrinkTries times in another process, because some
// failures end the process.
func failsInChild(t *testing.T, seed uint64, faults string) (output string, failed bool) {
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$", "-test.failfast",
		"-test.count", fmt.Sprint(shrinkTries), "-seed", fmt.Sprint(seed), "-seeds", "1", "-faults", faults,
		"-theme", *themeFlag, "-sites", fmt.Sprint(*sitesFlag))
	text, err := child.CombinedOutput()
	if child.ProcessState == nil {
		t.Fatalf("cannot start the test binary again: %v", err)
	}
	return string(text), err != nil
}

func TestShrinkingKeepsOnlyTheFaultsThatAFailureNeeds(t *testing.T) {
	for _, needed := range [][]string{{}, {"3"}, {"1", "7"}, {"2", "3", "6"}} {
		got := fewest(strings.Split("1,2,3,4,5,6,7", ","), func(steps []string) bool {
			return !slices.ContainsFunc(needed, func(step string) bool { return !slices.Contains(steps, step) })
		})
		if !slices.Equal(got, needed) {
			t.Errorf("the faults %v are left, want %v", got, needed)
		}
	}
}
