// Package replay runs a test in simulated time, so that a seed repeats it exactly. Only tests use
// it. Exact replay needs the overlay of Go's runtime that cmd/internal/testing/overlay writes.
// Without the overlay a run is an ordinary testing/synctest bubble.
//
// Guarantees: with the overlay, one goroutine runs at a time, until it blocks; that is its turn.
// The seed determines the order of turns, select, simultaneous timers, the iteration of maps,
// math/rand and crypto/rand. The host's load, the garbage collector, the compiler's optimizations
// and a debugger change nothing. Each run prints a fingerprint of its turns, and a failed run
// prints the command that repeats it. A replay says whether it had the same fingerprint.
//
// Not guaranteed: that a run repeats if it reads anything that the host changes, such as real
// ports, file times or memory use, or if it shares state with other tests. Another version of the
// code or of Go, or another processor architecture, gives a seed another run.
//
// Concurrency: with the overlay, the runs of parallel tests take place one after the other.
package replay
