package coretest

import (
	"flag"
	"fmt"
	"testing"
	"time"
)

// Walks configures the runs of one randomized test. Each run begins with a new state machine and
// has its own seed. Flags set the number of operations and the first seed.
type Walks struct {
	name, test string
	each       int
	operations *int
	seed       *uint64
}

// NewWalks registers the flags -NAME-operations and -NAME-seed, so call it to initialize a package
// variable. test is the arguments for `go test`, such as "./core -run TestIt". A walk has at most
// `each` operations.
func NewWalks(name, test string, operations, each int) *Walks {
	return &Walks{name: name, test: test, each: each,
		operations: flag.Int(name+"-operations", operations, "operations of "+test),
		seed:       flag.Uint64(name+"-seed", 1, "seed of "+test+", 0 for a new one")}
}

// Operations returns the total number of operations in all runs of the randomized test. With
// -short, a large number is reduced to a fifth, but not below 2,000.
func (w *Walks) Operations() int {
	if flag.Parsed() && testing.Testing() && testing.Short() {
		return min(*w.operations, max(*w.operations/5, 2000))
	}
	return *w.operations
}

// Run calls walk with consecutive seeds until all operations are done.
func (w *Walks) Run(walk func(seed uint64, operations int)) {
	seed := *w.seed
	if seed == 0 {
		seed = uint64(time.Now().UnixNano())
	}
	for done := 0; done < w.Operations(); done += w.each {
		walk(seed, min(w.each, w.Operations()-done))
		seed++
	}
}

// Again returns the command line that repeats the random run with this seed.
func (w *Walks) Again(seed uint64) string {
	return fmt.Sprintf("again: go test %s -%s-seed=%d -%s-operations=%d", w.test, w.name, seed, w.name, w.each)
}
