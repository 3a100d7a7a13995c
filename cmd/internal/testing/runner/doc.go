// Command runner runs the long make targets from the repository's root: the suites of failover,
// fuzz, interop, long, race and soak, the seeds of simulate, and all of them for prerelease. table.go
// lists the suites.
//
// Guarantees: it exits with 0 only if every selected suite or seed has passed. A failure does not
// stop the others. A suite fails if one of its commands skips a test or runs none. With -resume,
// an earlier pass counts only for the same files, commands, Go settings and binaries under test.
// prerelease credits a pass to a commit only if the working tree was that commit before and after the
// suite. An interrupt ends every child and its descendants, and a kill ends every child's process group.
//
// Not guaranteed: that -resume notices a change of the host's packages, or that interrupted tests
// remove their temporary files.
//
// Concurrency: runs of the same suite need different directories for their logs. prerelease locks its
// directory.
package main
