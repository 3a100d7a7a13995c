// Package crowd wakes the goroutines of many connections in portions, one in each Lap. Go's scheduler has no
// priorities: if thousands became runnable at once, the log, the state machine and every other client would wait
// behind all of them. A lap waits where those do, so a crowd adds work only as fast as the process gets through it.
//
// Guarantees: every waiter is woken, and only a portion between two laps. Lanes take turns, and each keeps its
// order. Line.Add allocates only to grow the line, because during a garbage collection the first allocation of
// each goroutine has to mark 64 KiB. The package has no clock.
//
// Not guaranteed: a limit on the work that a goroutine does once it is woken.
//
// Concurrency: a Line and a Gate are safe from any goroutine.
package crowd
