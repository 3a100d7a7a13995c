package mutant

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
)

// The environment variables that name the active mutant, and the file that lists the reached ones.
const (
	ActiveVariable  = "MUTANT"
	ReachedVariable = "MUTANTS_REACHED"
)

var (
	// Active is the number of the mutant that is switched on, or 0.
	Active, _ = strconv.Atoi(os.Getenv(ActiveVariable))
	// Reached has the mutants that would have changed the value of their expression.
	Reached [1 << 16]atomic.Bool
	// Report is called when a mutant is added to Reached.
	Report = appendToFile
)

func appendToFile(id int) {
	if f, err := os.OpenFile(os.Getenv(ReachedVariable), os.O_WRONLY|os.O_APPEND, 0); err == nil {
		fmt.Fprintln(f, id)
		f.Close()
	}
}

// reach records that a mutant would change a value, and reports whether it is active.
func reach(id int) bool {
	if !Reached[id].Load() {
		Reached[id].Store(true)
		Report(id)
	}
	return id == Active
}

// Condition returns holds. Mutant id makes it false, and mutant id+1 true.
func Condition(id int, holds bool) bool {
	if holds {
		return !reach(id)
	}
	return reach(id + 1)
}

// Compare applies <, <=, > or >=. Mutant id inverts the result for equal operands.
func Compare[T cmp.Ordered](id int, a T, operator string, b T) bool {
	switch {
	case a == b:
		return reach(id) != (operator == "<=" || operator == ">=")
	case operator[0] == '<':
		return a < b
	}
	return a > b
}

// Charge returns steps. Mutant id makes it 0.
func Charge(id, steps int) int {
	if steps != 0 && reach(id) {
		return 0
	}
	return steps
}

// Skip returns false. Mutant id makes it true.
func Skip(id int) bool { return reach(id) }

// Field returns value. Mutant id makes it other.
func Field[T comparable](id int, value, other T) T {
	if value != other && reach(id) {
		return other
	}
	return value
}

type number interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~uintptr | ~float32 | ~float64
}

// Offset returns sum. Mutant id subtracts term from it.
func Offset[T number](id int, sum T, term int) T {
	if reach(id) {
		return sum - T(term)
	}
	return sum
}
