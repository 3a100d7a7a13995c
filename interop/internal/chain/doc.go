// Package chain runs a chain of worker processes without confirms through switchovers, restarts and
// alarms. It needs the build tag interop.
//
// Guarantees: in a passing run, every job has reached the end of the chain, and the jobs first arrived
// there in their original order. Only an alarm, in which the workers are killed, has repeated a job.
//
// Not guaranteed: anything about nodes that crash.
//
// Concurrency: the faults happen one after the other.
package chain
