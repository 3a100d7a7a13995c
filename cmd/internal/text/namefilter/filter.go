package namefilter

import (
	"errors"
	"math"
	"sync"

	"github.com/understudy-mq/understudy/core/pattern"
)

// A Filter may spend filterStepsMax steps, and nameStepsMax more for each name.
const (
	filterStepsMax = 25_000_000
	nameStepsMax   = 10_000
)

var (
	errBacktracking = errors.New("the filter reaches the limit of backtracking on a name: " +
		"use a pattern without lookaround, atomic groups and back references")
	errFilterWork = errors.New("the filter reaches its work limit: use a pattern with fewer repetitions and alternatives")
)

// Filter selects names for one request, with limited work. It is safe for concurrent use.
type Filter struct {
	pattern *pattern.Pattern

	mu     sync.Mutex
	excess int // the steps spent, less nameStepsMax for each name
	err    error
}

// New returns the Filter for a user's pattern. Errors are those of pattern.CompileBounded.
func New(text string) (*Filter, error) {
	p, err := pattern.CompileBounded(text)
	if err != nil {
		return nil, err
	}
	return &Filter{pattern: p}, nil
}

// Matches reports whether the pattern matches somewhere in a name. Once Err is set, no name matches.
func (f *Filter) Matches(name string) bool {
	if f.Err() != nil {
		return false
	}
	matches, steps := f.pattern.Evaluate(name, math.MaxInt32)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.excess += steps - nameStepsMax
	switch {
	case f.pattern.GaveUp(steps):
		f.err = errBacktracking
	case f.excess > filterStepsMax:
		f.err = errFilterWork
	}
	return matches
}

// Err returns the limit that the Filter has reached, or nil. After an error its selection is
// incomplete.
func (f *Filter) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}
