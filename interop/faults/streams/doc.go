// Package streams tests streams with real processes, clients and faults.
//
// Guarantees: it detects a confirmed message that is missing on any node, or has different offsets
// on different nodes.
//
// Not guaranteed: speed.
//
// Concurrency: one cluster per test.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package streams
