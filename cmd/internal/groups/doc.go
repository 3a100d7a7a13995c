// Package groups owns the Raft groups of a node: which groups the cluster has, and this node's
// replica of each. No other package keeps a collection of them.
//
// Guarantees: every node has a replica of the system group. A call that names a group without a
// replica here reports that (false, ErrNoReplica, or a Status with an Error) and never panics.
//
// Not guaranteed: that every group of All has a replica. Use Locals for work on this node's data.
//
// Concurrency: Open and Attach are called once each, in that order, while the node starts. After
// that everything may be called from any goroutine.
package groups
