package core

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/understudy-mq/understudy/internal/mutant"
)

// The cost of a log stands for its compressed size and the time of its replay. A small entry costs about 20.
const (
	costOfAnyLog     = 150_000 // the most that is spent on one charge
	costOfACondition = 3_000   // the most that is spent on one outcome of a condition
	costOfRandomLog  = 25_000  // the part of each random test's longest log that is kept
)

var randomTests = regexp.MustCompile(`Everything|Model|Random`)

// candidateLog is a log of which the first entries may be kept.
type candidateLog struct {
	releaseLog
	costs []int // by number of entries
	kept  int
}

// logPrefix is the first n entries of a log.
type logPrefix struct {
	*candidateLog
	n int
}

func (p logPrefix) extraCost() int { return max(p.costs[p.n]-p.costs[p.kept], 0) }
func (p logPrefix) keep()          { p.kept = max(p.kept, p.n) }

func (p logPrefix) log() *releaseLog {
	l := p.releaseLog
	l.Entries = l.Entries[:p.n]
	l.Results = slices.Clone(l.Results[:p.n])
	return &l
}

func byExtraCost(a, b logPrefix) int { return a.extraCost() - b.extraCost() }
func byWholeCost(a, b logPrefix) int { return a.costs[a.n] - b.costs[b.n] }

// logChoice chooses the logs of a recording.
type logChoice struct {
	releaseRecording
	candidates []*candidateLog
	reaching   map[int][]logPrefix // by mutant: each log up to the first entry that reaches it
}

func TestChooseLogs(t *testing.T) {
	var charges map[int]string
	if err := json.Unmarshal([]byte(os.Getenv("CHARGES")), &charges); err != nil {
		t.Fatal(err)
	}
	c := logChoice{reaching: map[int][]logPrefix{}}
	c.Limits = limitValues(New(1))
	for _, l := range collectedLogs(t) {
		c.add(l)
	}
	mutant.Report = func(int) {}
	c.keepRandomLogs()
	for _, id := range slices.Sorted(maps.Keys(charges)) {
		if c.CountsSteps && !c.keepCharge(id) && !c.keepEstimate(id) {
			fmt.Printf("not noticed, reached by %d logs: %s\n", len(c.reaching[id]), charges[id])
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.reaching)) {
		if p := slices.MinFunc(c.reaching[id], byExtraCost); p.extraCost() <= costOfACondition {
			p.keep()
		}
	}
	c.write(t)
}

// add records the results of a log, and the mutants that it reaches. The log ends before an entry that fails.
func (c *logChoice) add(l *releaseLog) {
	x := &candidateLog{releaseLog: *l, costs: []int{0}}
	var reached []int
	clear(mutant.Reached[:])
	mutant.Report = func(id int) { reached = append(reached, id) }
	replayUntilPanic(l, func(i int, result entryResult) bool {
		cost := x.costs[i] + 15 + len(l.Entries[i])/8 + int(result.Steps/500)
		if cost > costOfAnyLog {
			return false
		}
		x.Results = append(x.Results, result)
		x.costs = append(x.costs, cost)
		for _, id := range reached {
			c.reaching[id] = append(c.reaching[id], logPrefix{x, i + 1})
		}
		reached = nil
		c.CountsSteps = c.CountsSteps || result.Steps > 0
		return true
	})
	x.Entries = x.Entries[:len(x.Results)]
	if l.Test == "TestLivesOfExactSessions" {
		x.kept = len(x.Entries)
	}
	c.candidates = append(c.candidates, x)
}

func replayUntilPanic(l *releaseLog, visit func(int, entryResult) bool) {
	defer func() { _ = recover() }()
	_ = l.replay(visit)
}

func (c *logChoice) keepRandomLogs() {
	longest := map[string]logPrefix{}
	for _, x := range c.candidates {
		n, _ := slices.BinarySearch(x.costs, costOfRandomLog)
		if randomTests.MatchString(x.Test) && n-1 > longest[x.Test].n {
			longest[x.Test] = logPrefix{x, n - 1}
		}
	}
	for _, p := range longest {
		p.keep()
	}
}

// equalEntries returns the number of entries after which a mutant first changes a result.
func equalEntries(l *releaseLog, id int) (n int) {
	mutant.Active = id
	defer func() { mutant.Active = 0 }()
	replayUntilPanic(l, func(i int, result entryResult) bool {
		if result == l.Results[i] {
			n++
		}
		return n > i
	})
	return n
}

// keepCharge keeps a cheap log that notices the removal of a charge, and reports whether there is one.
func (c *logChoice) keepCharge(id int) bool {
	list := slices.SortedStableFunc(slices.Values(c.reaching[id]), byExtraCost)
	for i, p := range list {
		if i >= 12 && p.Test != "TestRareCharges" {
			continue
		}
		if n := equalEntries(&p.releaseLog, id); n < len(p.Entries) {
			logPrefix{p.candidateLog, n + 1}.keep()
			return true
		}
	}
	return false
}

// keepEstimate is keepCharge for steps that are not counted, but only compared with a limit.
func (c *logChoice) keepEstimate(id int) bool {
	list := slices.SortedStableFunc(slices.Values(c.reaching[id]), byWholeCost)
	for _, p := range list[:min(len(list), 12)] {
		for _, limit := range []string{"budget.teardown", "budget.message", "budget.slice"} {
			for _, l := range p.aroundLimit(limit, c.Limits[limit]) {
				if equalEntries(l, id) < p.n {
					c.Logs = append(c.Logs, l)
					return true
				}
			}
		}
	}
	return false
}

// aroundLimit searches for two adjacent values of a limit that give the last entry different results.
func (p logPrefix) aroundLimit(limit string, high int) []*releaseLog {
	with := func(value int) *releaseLog {
		l := p.log()
		l.LastLimits = map[string]int{limit: value}
		replayUntilPanic(l, func(i int, result entryResult) bool {
			l.Results[i] = result
			return true
		})
		return l
	}
	low := 1
	usual := with(high).Results
	if slices.Equal(with(low).Results, usual) {
		return nil
	}
	for high-low > 1 {
		if middle := (low + high) / 2; slices.Equal(with(middle).Results, usual) {
			high = middle
		} else {
			low = middle
		}
	}
	return []*releaseLog{with(low), with(high)}
}

func (c *logChoice) write(t *testing.T) {
	for _, x := range c.candidates {
		if x.kept > 0 {
			c.Logs = append(c.Logs, logPrefix{x, x.kept}.log())
		}
	}
	entries := 0
	for _, l := range c.Logs {
		entries += len(l.Entries)
	}
	var encoded bytes.Buffer
	if err := gob.NewEncoder(&encoded).Encode(c.releaseRecording); err != nil {
		t.Fatal(err)
	}
	w, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression)) // the option is valid
	compressed := w.EncodeAll(encoded.Bytes(), nil)
	if err := os.WriteFile(os.Getenv("RECORDING"), compressed, 0o644); err != nil {
		t.Fatal(err)
	}
	fmt.Printf("kept %d entries of %d logs in %d bytes\n", entries, len(c.Logs), len(compressed))
}
