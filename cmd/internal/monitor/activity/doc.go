// Package activity lets slow work tell an observer that it advances, so that a timeout can tell
// slow work from work that has stopped.
//
// Guarantees: without an observer in the context, every function has no effect.
//
// Not guaranteed: a measure of the work that is left.
//
// Concurrency: safe from any goroutine, if the observer is.
package activity
