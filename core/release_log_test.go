package core

import (
	"fmt"
	"reflect"
)

// The command recordlogs compiles this file into each release, so it reads a Machine's fields by name.

// releaseRecording is the content of a file in testdata/releases.
type releaseRecording struct {
	Limits      map[string]int // the release's bounds and budget
	CountsSteps bool           // releases before 0.3.0 count no steps
	Logs        []*releaseLog
}

// releaseLog is a log from its first entry, with the release's result for each entry.
type releaseLog struct {
	Test       string         // the release's test that wrote the entries
	Group      uint64         // the Raft group
	Limits     map[string]int // those that the test has changed
	LastLimits map[string]int // those that change before the last entry, so that it just meets one
	Entries    [][]byte
	Results    []entryResult
}

type entryResult struct {
	Fingerprint uint32 // only the low half, to keep the files small
	Steps       uint64
}

// limitFields returns the fields of a machine's bounds and budget, by names such as "budget.slice".
func limitFields(m *Machine) map[string]*int {
	fields := map[string]*int{}
	for _, name := range []string{"bounds", "budget"} {
		limits := reflect.ValueOf(m).Elem().FieldByName(name)
		for i := 0; limits.IsValid() && i < limits.NumField(); i++ {
			if field := limits.Field(i); field.Kind() == reflect.Int {
				fields[name+"."+limits.Type().Field(i).Name] = (*int)(field.Addr().UnsafePointer())
			}
		}
	}
	return fields
}

func setLimitFields(m *Machine, limits map[string]int) {
	fields := limitFields(m)
	for name, value := range limits {
		*fields[name] = value
	}
}

// replay applies the log to a new machine for as long as visit returns true.
func (l *releaseLog) replay(visit func(i int, result entryResult) bool) error {
	m := New(l.Group)
	setLimitFields(m, l.Limits)
	steps := reflect.ValueOf(uint64(0))
	if work := reflect.ValueOf(m).Elem().FieldByName("work"); work.IsValid() {
		steps = work.FieldByName("Steps")
	}
	for i, data := range l.Entries {
		if i == len(l.Entries)-1 {
			setLimitFields(m, l.LastLimits)
		}
		before := steps.Uint()
		if err := m.Apply(uint64(i+1), data, &Effects{}); err != nil {
			return fmt.Errorf("the log of %s: %w", l.Test, err)
		}
		if !visit(i, entryResult{uint32(m.Fingerprint()), steps.Uint() - before}) {
			break
		}
	}
	return nil
}
