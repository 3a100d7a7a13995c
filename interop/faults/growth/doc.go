// Package growth tests proxies, placement and moves where they need processes: for the command
// line, power cuts, sockets, upgrades and restores. cmd/internal/testing/simulation has the other
// tests.
//
// Guarantees: with -long, the tests use their documented sizes. Without it they take the same steps
// with less load. Files with the build tag interop run only in make failover.
//
// Not guaranteed: speed, which interop/bench measures.
//
// Concurrency: one cluster, or one pair of clusters, per test.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package growth
