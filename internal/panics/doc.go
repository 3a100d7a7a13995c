// Package panics confines a panic to the connection, request or task in which it happened.
//
// A recovered panic is one log record with the stack. A logger from Recording counts those
// records for the node's problems and metrics, so a component needs nothing but its logger.
//
// Guarantees: a recovered panic is logged once, at level error, before the caller's cleanup runs. A
// recording logger keeps one summary per scope, however many panics there are.
//
// Not guaranteed: that a lock is released which the panicking code did not unlock with defer. Fatal
// errors of the Go runtime (out of memory, stack overflow, concurrent map writes) cannot be
// recovered and end the process. So does a broken assertion of package invariant, which panics only in tests.
//
// Concurrency: everything is safe from any goroutine.
package panics
