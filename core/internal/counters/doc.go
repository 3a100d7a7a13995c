// Package counters has the statistics of vhosts, queues and exchanges. They are no part of the replicated state.
//
// Guarantees: an increase is never negative, also if a count has restarted from zero.
//
// Not guaranteed: that two replicas have the same counts.
//
// Concurrency: a value belongs to one goroutine.
package counters
