package invariant

import (
	"math/bits"
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// Violation is a broken assertion.
type Violation struct {
	What  string
	Count uint64 // how often this process has broken it
	Stack string
}

// Error implements error.
func (v Violation) Error() string { return "broken invariant: " + v.What }

// The record belongs to the process, as a bug does, so that code without a logger can assert.
var (
	counts     sync.Map // an *atomic.Uint64 for each What
	violations = make(chan Violation, 16)
)

// Check asserts that a condition holds. what says what is wrong otherwise. It must be a constant, because
// each text is counted for the life of the process.
func Check(holds bool, what string) {
	if !holds {
		fail(what)
	}
}

//go:noinline
func fail(what string) {
	if Enabled {
		panic(Violation{What: what, Count: 1})
	}
	report(what)
}

func report(what string) {
	counter, _ := counts.LoadOrStore(what, new(atomic.Uint64))
	count := counter.(*atomic.Uint64).Add(1)
	if bits.OnesCount64(count) != 1 {
		return
	}
	select {
	case violations <- Violation{what, count, string(debug.Stack())}:
	default:
	}
}

// Violations returns the channel that reports each assertion when it breaks for the first, second, fourth
// time and so on. Reports are dropped while the channel is full. One goroutine of a process should log them.
func Violations() <-chan Violation { return violations }
