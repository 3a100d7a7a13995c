// Package limits reports limits that were reached where no client can be refused.
//
// A component calls Report on a Limit, and needs nothing but its logger. A logger from
// Tally.Recording counts those records for the node's problems. The state machine has no logger
// and keeps counters of its own (core.Work.Limits). An object that waits because of a limit shows
// the Limit's Reason in its own status.
//
// Guarantees: a Tally keeps one summary per limit, however often it is reached, and passes one
// record per limit to the log every ten minutes at most.
//
// Not guaranteed: that a count survives a restart, or includes other nodes.
//
// Concurrency: everything is safe from any goroutine.
package limits
