// Package invariant asserts conditions that only a bug in this program can break. Never assert anything
// about input from a client, a peer or the disk: refuse that instead.
//
// A cheap assertion always runs. Put a costly one, or one on a message's way, under Enabled:
//
//	invariant.Check(stored <= end, "a node has stored input that was never sent")
//	if invariant.Enabled {
//		invariant.Check(slices.IsSorted(tags), "the tags are out of order")
//	}
//
// Guarantees: with the build tag "assertions", which the make targets set for tests and simulations, a
// broken assertion panics, and package panics does not recover from that. Without the tag, it is counted
// and reported to Violations, and the caller continues: all replicas apply the same entries, so a panic
// could stop them all. An assertion that holds allocates nothing. None uses a clock or I/O, or changes
// what its caller computes, so the state machine may use them.
//
// Not guaranteed: that it is safe to continue. Where that would lose data, and the fault is local to one node or
// connection, return an error or panic instead.
//
// Concurrency: everything is safe from any goroutine, and nothing blocks.
package invariant
