// Package task runs a node's background work, and has the ways in which that work waits.
//
// Guarantees: a change during a Task's step causes another step. A step that fails or panics is
// repeated after a growing pause, and Runner.Failing reports a task that keeps failing. Runner.Stop
// returns only after every task has ended. The timers of one Runner expire together, so an idle
// process wakes once for all of them.
//
// Not guaranteed: one step for each change, or a full interval between two steps.
//
// Concurrency: the steps of one Task never overlap. Workers and a Backoff belong to one goroutine.
// Everything else is safe for concurrent use.
package task
