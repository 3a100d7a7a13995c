// Package placement decides which nodes hold the replicas and the leaders of the raft groups.
//
// Guarantees: every result depends only on the arguments, and not on the order of their slices. No
// planned move leaves a group without a majority of reachable voters, or changes a group that has
// no such majority. While nodes and rules stay the same, the moves end. Parse refuses malformed
// rules and names the place.
//
// Not guaranteed: an even load in messages. The planner counts replicas and leaders, so a node with
// one busy group may work more than another node with ten idle ones. Nor that the input is current:
// a group's leader checks each membership change again.
//
// Concurrency: pure functions, which do not modify their arguments.
package placement
