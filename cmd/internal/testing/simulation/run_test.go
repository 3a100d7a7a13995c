package simulation

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

var (
	seedsFlag = flag.Int("seeds", 0, "number of seeds for each scenario; 0 is the scenario's own number")
	seedFlag  = flag.Uint64("seed", 1, "the first seed")
	logsFlag  = flag.Bool("logs", false, "print the schedule and the nodes' logs of runs that pass, too")
)

// spinTimeout is the processor time that one simulated second may take, and stallTimeout the real
// time.
const (
	spinTimeout  = time.Minute
	stallTimeout = 5 * time.Minute
)

// secondsMax is the simulated time that a run may take.
const secondsMax = 3600

// The states of goroutines, as their stacks show them.
var (
	waitsForMutex = regexp.MustCompile(`(?m)^goroutine [^[]*\[sync\.(RW)?Mutex\.`)
	canRun        = regexp.MustCompile(`(?m)^goroutine [^[]*\[(running|runnable|syscall|preempted|copystack|semacquire|GC )`)
)

// Run runs a scenario once for each seed, in a new simulation. The flag -seeds overrides the
// number.
func Run(t *testing.T, seeds int, scenario func(*World)) {
	if *seedsFlag > 0 {
		seeds = *seedsFlag
	}
	var simulated time.Duration
	before := processorTime()
	for i := range uint64(seeds) {
		seed := *seedFlag + i
		replay := replayCommand(t, seed, *faultsFlag)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { simulated += runSeed(t, seed, replay, scenario) })
	}
	used := processorTime() - before
	t.Logf("%d seeds: %.0f simulated seconds in %.1f CPU seconds, or %.0f per CPU second",
		seeds, simulated.Seconds(), used.Seconds(), simulated.Seconds()/used.Seconds())
}

// replayCommand returns the command that runs one seed ten times. faults is the value of -faults.
func replayCommand(t *testing.T, seed uint64, faults string) string {
	command := fmt.Sprintf("go test ./cmd/internal/testing/simulation -run '^%s$' -count 10 -seed %d -seeds 1", t.Name(), seed)
	if faults != "" {
		command += " -faults " + faults
	}
	if *themeFlag != "" {
		command += " -theme " + *themeFlag
	}
	if *sitesFlag != 0 {
		command += fmt.Sprint(" -sites ", *sitesFlag)
	}
	return command
}

// runSeed runs the simulation with one seed, and returns the simulated time that its scenario took.
func runSeed(t *testing.T, seed uint64, replay string, scenario func(*World)) (simulated time.Duration) {
	j := &journal{title: fmt.Sprintf("seed %d; replay it with\n\t%s", seed, replay)}
	var seconds atomic.Int64
	defer watchClock(j, &seconds)()
	defer emptyPools()
	defer func() {
		if deadlock := recover(); deadlock != nil && !onlyFailedFilesAreLeft(j) { // synctest.Test panics if goroutines are left
			t.Errorf("%v:\n\n%s", deadlock, bubbleStacks())
		}
		if t.Failed() || *logsFlag {
			t.Log(j)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		defer countSeconds(&seconds)()
		w := newWorld(t, seed, j)
		defer w.close()
		defer func() { simulated = time.Since(w.began) }()
		scenario(w)
	})
	return simulated
}

// onlyFailedFilesAreLeft reports whether a process has exited, and each remaining goroutine is the
// watchdog of a file. Pebble does not close a file whose sync has failed.
func onlyFailedFilesAreLeft(j *journal) bool {
	stacks := bubbleStacks()
	return strings.Contains(j.String(), " exits: ") &&
		strings.Count(stacks, "synctest bubble") == strings.Count(stacks, "diskHealthCheckingFile).startTicker.func1")
}

// emptyPools drops the content of every sync.Pool, which takes two collections. Pebble pools
// objects with channels, and the runtime ends a process that uses a channel of an earlier synctest
// bubble.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

// countSeconds counts simulated seconds until stop is called.
func countSeconds(seconds *atomic.Int64) (stop func()) {
	return every(time.Second, func() { seconds.Add(1) })
}

// watchClock ends the process with a report if simulated time stops or runs out. Call it outside
// the synctest bubble.
func watchClock(j *journal, seconds *atomic.Int64) (stop func()) {
	last, moved := int64(-1), time.Now()
	used := processorTime()
	// A simulated second may take slowSecond on a busy host. One sample of the stacks proves no
	// deadlock, because a goroutine leaves its synctest bubble while it helps the garbage collector.
	const slowSecond, blockedSamples = 5 * time.Second, 5
	blocked := 0
	return every(time.Second, func() {
		if now := seconds.Load(); now != last && now < secondsMax {
			last = now
			blocked = 0
			moved = time.Now()
			used = processorTime()
			return
		}
		if time.Since(moved) < slowSecond {
			return
		}
		stacks := bubbleStacks()
		if blocked++; !waitsForMutex.MatchString(stacks) || canRun.MatchString(stacks) {
			blocked = 0
		}
		var cause string
		switch {
		case seconds.Load() >= secondsMax:
			cause = "a wait has no timeout"
		case blocked >= blockedSamples:
			cause = "a goroutine waits for a mutex whose holder waits too"
		case processorTime()-used > spinTimeout, time.Since(moved) > stallTimeout:
			cause = "a goroutine spins, or waits for something outside the simulation"
		default:
			return
		}
		fmt.Fprintf(os.Stderr, "%v\n\n%s\n\n", j, stacks)
		panic("the run cannot finish: " + cause + "; see DESIGN.md")
	})
}

func every(interval time.Duration, f func()) (stop func()) {
	done := make(chan struct{})
	go func() {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				f()
			case <-done:
				return
			}
		}
	}()
	return func() { close(done) }
}

// bubbleStacks returns the stacks of the goroutines that run in simulated time (in synctest
// bubbles).
func bubbleStacks() string {
	all := make([]byte, 16<<20)
	var stacks []string
	for stack := range strings.SplitSeq(string(all[:runtime.Stack(all, true)]), "\n\n") {
		if header, _, _ := strings.Cut(stack, "\n"); strings.Contains(header, "synctest bubble") {
			stacks = append(stacks, stack)
		}
	}
	return strings.Join(stacks, "\n\n")
}

func processorTime() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used) // it fails for wrong arguments only
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
