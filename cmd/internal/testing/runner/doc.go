// Command runner runs the long make targets from the repository's root: the suites of failover,
// fuzz, interop, long, race and soak, and the seeds of simulate. table.go lists the suites.
//
// Guarantees: it exits with 0 only if every selected suite or seed has passed. A failure does not
// stop the others. A suite fails if one of its commands skips a test or runs none. An interrupt ends
// every child and its descendants, and a kill ends every child's process group.
//
// Not guaranteed: that interrupted tests remove their temporary files.
//
// Concurrency: runs of the same suite need different directories for their logs.
package main
