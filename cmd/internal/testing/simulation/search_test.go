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

	"github.com/understudy-mq/understudy/internal/replay"
)

var (
	shrinkFlag = flag.Bool("shrink", false, "reduce the faults of -seed to those that its failure needs")
	faultsFlag = flag.String("faults", "", "run only the faults of a search with these numbers, such as 2,7; or "+noFaults)
)

const (
	noFaults   = "none"
	stepFormat = "fault %d: %v"
)

// stepLine matches the line that announces a numbered fault in a run's printed schedule.
var stepLine = regexp.MustCompile(`(?m)^ *[0-9.]+  fault (\d+): (.*)$`)

func stepSelected(number int) bool {
	return *faultsFlag == "" || slices.Contains(strings.Split(*faultsFlag, ","), strconv.Itoa(number))
}

// Search runs a scenario with several seeds. With -shrink it minimizes the faults of a failing
// seed instead.
func Search(t *testing.T, seeds int, scenario func(*World)) {
	if *shrinkFlag {
		shrink(t, *seedFlag)
	} else {
		Run(t, seeds, scenario)
	}
}

// shrink fails the test with the shortest schedule of faults in which a seed fails, if it fails at
// all. The report that it prints is that of the last run that failed.
func shrink(t *testing.T, seed uint64) {
	if !replay.Exact() {
		t.Fatalf("shrinking needs exact replay: make replay TEST=%s FLAGS='-seed=%d -shrink'", t.Name(), seed)
	}
	report, failed := failsInChild(t, seed, *faultsFlag)
	if !failed {
		fmt.Printf("seed %d passes, so there is nothing to shrink\n", seed)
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
	t.Errorf("%s\nseed %d needs %d of its faults to fail; %s", report, seed, len(steps), runOf(t, seed, faultList(steps)).Advice())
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

// failsInChild runs a schedule of faults in another process, because some failures end the process.
func failsInChild(t *testing.T, seed uint64, faults string) (output string, failed bool) {
	args := append([]string{"-test.run=^" + t.Name() + "$"}, strings.Fields(runOf(t, seed, faults).Flags)...)
	child := exec.CommandContext(t.Context(), os.Args[0], args...)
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
