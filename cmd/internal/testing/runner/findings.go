package main

import (
	"errors"
	"fmt"
)

// findings are the result of running the simulation with many random seeds.
type findings struct {
	FirstSeed      uint64
	Passed         int
	Failed         []failedSeed
	Repeated       int // seeds that ran twice, with the same turns
	NotRepeated    []uint64
	SimulatedHours float64
	CPUHours       float64
	Coverage       []packageCoverage
}

type failedSeed struct {
	Seed      uint64
	Log       string
	Replay    string // the command that repeats the failure
	ShrunkLog string
}

// repeatPercent is the share of the seeds that must repeat exactly.
const repeatPercent = 99

func (f findings) ranTwice() int { return f.Repeated + len(f.NotRepeated) }

func (f findings) summary() string {
	text := fmt.Sprintf("from seed %d: %d passed, %d failed", f.FirstSeed, f.Passed, len(f.Failed))
	if twice := f.ranTwice(); twice > 0 {
		text += fmt.Sprintf("; %d of %d repeated exactly", f.Repeated, twice)
	}
	if f.SimulatedHours > 0 {
		text += fmt.Sprintf("; %.2f simulated hours, or %.1f per CPU hour", f.SimulatedHours, f.SimulatedHours/f.CPUHours)
	}
	return text
}

func (f findings) rows() []string {
	var rows []string
	for _, p := range f.Coverage {
		percent := 100 * float64(p.Executed) / float64(p.Statements)
		rows = append(rows, fmt.Sprintf("%s\t%.1f %% of %d statements", p.Package, percent, p.Statements))
	}
	for _, s := range f.Failed {
		rows = append(rows, fmt.Sprintf("seed %d failed\t%s %s", s.Seed, s.Log, s.ShrunkLog))
	}
	for _, seed := range f.NotRepeated {
		rows = append(rows, fmt.Sprintf("seed %d did not repeat", seed))
	}
	return append(rows, f.summary())
}

func (f findings) err() error {
	switch {
	case len(f.Failed) > 0:
		return fmt.Errorf("the simulation has failed; repeat its first failure with\n\t%s", f.Failed[0].Replay)
	case 100*f.Repeated < repeatPercent*f.ranTwice():
		return fmt.Errorf("fewer than %d %% of the seeds have repeated exactly; see CONTRIBUTING.md", repeatPercent)
	case f.Passed == 0:
		return errors.New("no seed has finished")
	}
	return nil
}
