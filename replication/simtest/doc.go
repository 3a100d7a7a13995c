// Package simtest simulates a cluster of replication groups on one goroutine. A seed determines the
// network, clocks, disks and crashes, so it alone reproduces a failing run. The package also has
// the state machine that replication's tests use.
//
// Guarantees: Run checks at every step that state machines at the same entry agree. At the end it
// checks that every command of a node that stayed registered was applied exactly once, in Submit
// order, on every node.
//
// Not guaranteed: coverage of the real log and transport, which have their own tests.
//
// Concurrency: a Machine serves one group of a replication.Node and does its own locking. A Sim
// belongs to one goroutine.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package simtest
