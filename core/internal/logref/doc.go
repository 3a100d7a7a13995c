// Package logref counts the state machine's references to message contents in the log, so that the store
// knows which contents it must keep.
//
// Guarantees: adding and removing a reference take amortized constant time. A range of entries is never
// undercounted above the floor. Below the floor, every change is listed until it is taken.
//
// Not guaranteed: exact counts for a range that ends within a bucket of 16 entries, or that replicas agree.
// The counts are local, and loading rebuilds them.
//
// Concurrency: none. A Counts belongs to one goroutine at a time.
package logref
