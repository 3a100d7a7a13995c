// Package streams tests streams from outside, with real processes, clients and faults.
//
// Guarantees: a confirmed message that a stream has not, or has on some nodes only, is found, and one in another place than elsewhere.
//
// Not guaranteed: anything about speed.
//
// Concurrency: one cluster per test.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package streams
