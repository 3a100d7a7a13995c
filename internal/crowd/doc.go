// Package crowd wakes the goroutines of many connections in portions. Go's scheduler has no priorities: if
// thousands became runnable at once, the log, the state machine and every other client would wait behind
// all of them.
//
// Guarantees: every waiter is woken, at least one portion in 16 readings of the gauge. Lanes take turns, and
// each keeps its order. Add allocates only to grow the line, because during a garbage collection the first
// allocation of each goroutine has to mark 64 KiB. The pace depends only on the clock and on the gauge.
//
// Not guaranteed: a limit on the work that a goroutine does once it is woken.
//
// Concurrency: a Line is safe from any goroutine.
package crowd
