// Package memory tests real processes with a huge backlog and little memory.
//
// Guarantees: whatever a node has admitted, it can also restart with, copy, back up, expire, drain and
// purge within the same memory. Passing the limit counts as a crash. With -long, a search fills nodes
// up to their alarm, and runs those activities alone and in pairs. With the tag interop, benchmarks report
// the cost of each activity. Without either, one case runs with a few messages.
//
// Not guaranteed: a peak that lasts less than the 10 ms between two readings of the memory. The
// simulation has the same search for the disk.
//
// Concurrency: one site per test.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package memory
