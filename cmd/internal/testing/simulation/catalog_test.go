package simulation

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"time"
)

const (
	rounds = 3
	// harmsPerRound limits the faults and operator actions in one round of a scenario. One more fault,
	// which the cluster has predicted to be harmless, may follow them.
	harmsPerRound = 3
	stepsPerRound = harmsPerRound + 1
	workloadsMax  = 3

	// stepGap is the longest time between two steps of a round.
	stepGap = 1500 * time.Millisecond
	// noticeTime is the time after which the nodes' views of each other must include a fault.
	noticeTime = 5 * time.Second
)

// Part is a workload, fault or check that a random scenario may choose, with the condition under
// which it applies.
type Part[T Workload | Fault | Check] struct {
	Run  T
	Fits func(*World) bool // called once the shape is ready, and for faults once the workloads run
}

func (p Part[T]) String() string {
	name := runtime.FuncForPC(reflect.ValueOf(p.Run).Pointer()).Name()
	_, name, _ = strings.Cut(name, "simulation.")
	return name
}

// sites returns the sites to which this workload, fault or check can be applied.
func (p Part[T]) sites(w *World) (sites []*Site) {
	defer func() { w.target = nil }()
	for _, w.target = range w.Sites {
		if p.Fits(w) {
			sites = append(sites, w.target)
		}
	}
	return sites
}

// Catalog is a scenario whose workloads and faults are chosen by the random seed. Its faults
// overlap, and may cost a quorum.
type Catalog struct {
	Shapes    []Shape
	Workloads []Part[Workload]
	Faults    []Part[Fault]
	// Frequent faults take part in every run, each as often as all other faults together.
	Frequent []Part[Fault]
	// Operations are operator actions. They begin while faults are active, and must finish once those
	// have ended.
	Operations []Part[Fault]
	// PairFaults and PairOperations need a primary with a standby. They are chosen separately from the
	// others, so that every run with two sites gets some.
	PairFaults, PairOperations []Part[Fault]
	// Predictions follow the other faults of a round. Each asks whether a failure would be
	// harmless, causes it if so, and checks the answer.
	Predictions []Part[Fault]
	// Maintenance has the planned operations that follow the last round, without any fault.
	Maintenance []Part[Fault]
	Checks      []Part[Check]
	// Brief gives seven seeds in eight only the last round, and at most two workloads.
	Brief bool
}

// Run chooses workloads and faults at random, runs rounds of faults, and checks the result.
func (c Catalog) Run(w *World) {
	Pick(w.Random("shape"), c.Shapes)(w)
	firstRound, workloads := 0, workloadsMax
	lastRound := rounds - len(w.Sites) // a pair has one round fewer, because it recovers more slowly
	if c.Brief && w.Random("length").IntN(8) > 0 {
		firstRound, workloads = lastRound, 2
	}
	for _, p := range someOf(w, "workloads", fitting(w, c.Workloads), workloads) {
		w.Eventf("workload %v", p)
		w.workloads = append(w.workloads, p.Run(w))
	}
	w.awaitProgress()

	// Use only a few kinds of fault in each run, so that a rare combination is repeated instead of
	// being crowded out.
	c.Faults = someOf(w, "faults", fitting(w, c.Faults), 6)
	c.Operations = someOf(w, "operations", fitting(w, c.Operations), 3)
	c.Faults = append(c.Faults, someOf(w, "faults of a pair", fitting(w, c.PairFaults), 4)...)
	c.Operations = append(c.Operations, someOf(w, "operations of a pair", fitting(w, c.PairOperations), 2)...)
	c.Faults = append(c.Faults, slices.Repeat(fitting(w, c.Frequent), len(c.Faults))...)
	c.Predictions = fitting(w, c.Predictions)
	for round := firstRound; round <= lastRound; round++ {
		c.runRound(w, round*stepsPerRound+1)
	}
	c.runMaintenance(w, rounds*stepsPerRound+1)

	if w.vhostsMove {
		w.Check(vhostMovesEnded)
	}
	for _, clients := range w.workloads {
		clients.Finish()
	}
	var checks []Check
	for _, p := range fitting(w, c.Checks) {
		checks = append(checks, p.Run)
	}
	w.Check(checks...)
}

// runRound runs one round of faults, whose steps are numbered from first, and waits until the
// simulated system has recovered by itself.
func (c Catalog) runRound(w *World, first int) {
	var faults, operations []func()
	gap := stepGap
	for number := first; number < first+harmsPerRound; number++ {
		random := w.Random(fmt.Sprint("step ", number))
		time.Sleep(Between(random, 0, gap))
		gap = stepGap
		switch kind := random.IntN(10); {
		case kind < 3:
			operations = append(operations, beginStep(w, number, random, c.Operations))
			gap >>= w.Random(fmt.Sprint("gap after step ", number)).IntN(7) // most operations are brief
		case kind < 7:
			faults = append(faults, beginStep(w, number, random, c.Faults))
		case kind < 9:
			duration := Between(random, 0, 2*time.Second)
			end := beginStep(w, number, random, c.Faults)
			time.Sleep(duration)
			end()
		}
	}
	time.Sleep(noticeTime)
	w.awaitProgressWithQuorum()
	random := w.Random(fmt.Sprint("step ", first+harmsPerRound))
	if random.IntN(2) == 0 || twoSites(w) {
		faults = append(faults, beginStep(w, first+harmsPerRound, random, c.Predictions))
	}

	random = w.Random(fmt.Sprint("recovery from step ", first))
	for _, i := range random.Perm(len(faults)) {
		faults[i]()
		time.Sleep(Between(random, 0, 500*time.Millisecond))
	}
	for _, end := range operations {
		end()
	}
	if twoSites(w) {
		if first == 1 && random.IntN(2) == 0 {
			w.Eventf("the next faults do not wait for the pair's recovery")
			return
		}
		w.AwaitPair()
	}
	w.AwaitReady()
	w.awaitProgress()
}

// beginStep begins one of the given faults or operator actions, unless the flag -faults leaves the
// step out.
func beginStep(w *World, number int, random *rand.Rand, parts []Part[Fault]) (end func()) {
	if len(parts) == 0 || !stepSelected(number) {
		return nothing
	}
	p := Pick(random, parts)
	sites := p.sites(w)
	if len(sites) == 0 {
		return nothing
	}
	w.target = Pick(w.Random(fmt.Sprint("site of step ", number)), sites)
	defer func() { w.target = nil }()
	w.Eventf(stepFormat, number, p)
	return p.Run(w, random)
}

// nothing is the end function of a fault that needs no repair.
func nothing() {}

func fitting[T Workload | Fault | Check](w *World, parts []Part[T]) []Part[T] {
	return slices.DeleteFunc(slices.Clone(parts), func(p Part[T]) bool { return len(p.sites(w)) == 0 })
}

// someOf returns between one and limit randomly chosen elements of the list, if there are any.
func someOf[T any](w *World, purpose string, parts []T, limit int) []T {
	random := w.Random(purpose)
	count := 1 + random.IntN(limit)
	random.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	return parts[:min(count, len(parts))]
}
