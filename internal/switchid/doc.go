// Package switchid makes the ids of switchovers, each of which names the one standby that may use its fence.
//
// An id is a UUID of version 8, whose second half is a hash of its first half and the standby's cluster id.
//
// Guarantees: the target passes unchanged through the log, the requests and the primaries of every release.
//
// Not guaranteed: the hash is no permission. The ids of releases up to 0.6.0 are random, and name no target.
//
// Concurrency: all functions are safe from any goroutine.
package switchid
