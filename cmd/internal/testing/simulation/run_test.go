package simulation

import (
	"flag"
	"fmt"
	"os"
	"path"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

var (
	seedsFlag = flag.Int("seeds", 0, "number of seeds for each scenario; 0 is the scenario's own number")
	seedFlag  = flag.Uint64("seed", 1, "the first seed")
	logsFlag  = flag.Bool("logs", false, "print the schedule and the nodes' logs of runs that pass, too")
)

// spinTimeout is the processor time that one simulated second may take, and stallSeconds the real
// time for which all goroutines may wait. Real seconds are counted one by one, so that a stop in a
// debugger counts as one.
const (
	spinTimeout  = time.Minute
	stallSeconds = 300
)

// secondsMax is the simulated time that a run may take.
const secondsMax = 3600

// The states of goroutines, as their stacks show them.
var (
	waitsForMutex = regexp.MustCompile(`(?m)^goroutine [^[]*\[sync\.(RW)?Mutex\.`)
	canRun        = regexp.MustCompile(`(?m)^goroutine [^[]*\[(running|runnable|syscall|preempted|copystack|semacquire|GC )`)
)

// Run runs a scenario once for each seed, in a new simulation. With -short it takes a third of the
// seeds. The flag -seeds overrides the number.
func Run(t *testing.T, seeds int, scenario func(*World)) {
	if testing.Short() {
		seeds = (seeds + 2) / 3
	}
	RunVariants(t, seeds, scenario)
}

// RunVariants is Run for a scenario in which each seed selects another case. It ignores -short.
func RunVariants(t *testing.T, seeds int, scenario func(*World)) {
	if *seedsFlag > 0 {
		seeds = *seedsFlag
	}
	var simulated time.Duration
	before := processorTime()
	for i := range uint64(seeds) {
		seed := *seedFlag + i
		run := runOf(t, seed, *faultsFlag)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { simulated += runSeed(t, run, scenario) })
	}
	used := processorTime() - before
	t.Logf("%d seeds: %.0f simulated seconds in %.1f CPU seconds, or %.0f per CPU second",
		seeds, simulated.Seconds(), used.Seconds(), simulated.Seconds()/used.Seconds())
}

// runOf describes the run of one seed of a test. faults is the value of -faults.
func runOf(t *testing.T, seed uint64, faults string) replay.Run {
	flags := fmt.Sprintf("-seed=%d -seeds=1", seed)
	if faults != "" {
		flags += " -faults=" + faults
	}
	if *themeFlag != "" {
		flags += " -theme=" + *themeFlag
	}
	if *limitsFlag != "" {
		flags += " -limits=" + path.Base(t.Name())
	}
	if *sitesFlag != 0 {
		flags += fmt.Sprint(" -sites=", *sitesFlag)
	}
	return replay.Run{Test: t.Name(), Seed: seed, Flags: flags}
}

// runSeed runs the simulation with one seed, and returns the simulated time that its scenario took.
func runSeed(t *testing.T, run replay.Run, scenario func(*World)) (simulated time.Duration) {
	j := &journal{title: fmt.Sprint("seed ", run.Seed)}
	var seconds atomic.Int64
	defer watchClock(run, j, &seconds)()
	defer replay.EmptyPools()
	defer func() {
		if deadlock := recover(); deadlock != nil && !onlyPebbleIsLeft(j) { // synctest.Test panics if goroutines are left
			t.Errorf("%v:\n\n%s", deadlock, bubbleStacks())
		}
		if t.Failed() || *logsFlag || debugLogs {
			t.Log(j)
		}
	}()
	run.Do(t, func(t *testing.T) {
		defer countSeconds(&seconds)()
		w := newWorld(t, run.Seed, j)
		defer w.close()
		defer func() { simulated = time.Since(w.began) }()
		scenario(w)
	})
	return simulated
}

// onlyPebbleIsLeft reports whether a process has exited, and each remaining goroutine is one that
// Pebble leaks after a disk error: the watchdog of a file whose sync has failed, or the compaction
// scheduler of a store that could not be opened.
func onlyPebbleIsLeft(j *journal) bool {
	stacks := bubbleStacks()
	leaked := strings.Count(stacks, "diskHealthCheckingFile).startTicker.func1") + strings.Count(stacks, ").periodicGranter(")
	return strings.Contains(j.String(), " exits: ") && strings.Count(stacks, "synctest bubble") == leaked
}

// countSeconds counts simulated seconds until stop is called.
func countSeconds(seconds *atomic.Int64) (stop func()) {
	return every(time.Second, func() { seconds.Add(1) })
}

// watchClock ends the process with a report if simulated time stops or runs out. Call it outside
// the synctest bubble.
func watchClock(run replay.Run, j *journal, seconds *atomic.Int64) (stop func()) {
	last := int64(-1)
	stalled := 0 // real seconds since simulated time has moved, or a goroutine was seen able to run
	used := processorTime()
	// A simulated second may take slowSeconds on a busy host. One sample of the stacks proves no
	// deadlock, because a goroutine leaves its synctest bubble while it helps the garbage collector.
	const slowSeconds, blockedSamples = 5, 5
	blocked := 0
	return every(time.Second, func() {
		if now := seconds.Load(); now != last && now < secondsMax {
			last = now
			blocked = 0
			stalled = 0
			used = processorTime()
			return
		}
		stalled++
		if stalled < slowSeconds {
			return
		}
		stacks := bubbleStacks()
		blocked++
		if !waitsForMutex.MatchString(stacks) || canRun.MatchString(stacks) {
			blocked = 0
		}
		var cause string
		switch {
		case seconds.Load() >= secondsMax:
			cause = "a wait has no timeout"
		case blocked >= blockedSamples:
			cause = "a goroutine waits for a mutex whose holder waits too"
		case processorTime()-used > spinTimeout:
			cause = "a goroutine spins"
		case canRun.MatchString(stacks): // the host is busy, and frequent samples would slow the run further
			stalled = 0
			return
		case stalled > stallSeconds:
			cause = "a goroutine waits for something outside the simulation"
		default:
			return
		}
		fmt.Fprintf(os.Stderr, "%s\n\n%v\n\n%s\n\n", run.Advice(), j, stacks)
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
