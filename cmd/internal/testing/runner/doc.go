// Command runner runs the long make targets from the repository's root: the suites of failover,
// interop, long and race, and the seeds of simulate. table.go lists the suites.
//
// Guarantees: it exits with 0 only if every selected suite or seed has passed. A failure does not
// stop the others. A suite fails if one of its commands skips a test or runs none. With -resume,
// an earlier pass counts only for the same files, commands, Go settings and binaries under test.
// An interrupt ends every child and its descendants.
//
// Not guaranteed: that -resume notices a change of the host's packages, or that interrupted tests
// remove their temporary files.
//
// Concurrency: runs of the same suite need different directories for their logs.
package main
