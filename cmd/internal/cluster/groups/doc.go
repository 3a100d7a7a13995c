// Package groups owns the Raft groups of a node: which groups the cluster has, and this node's
// replica of each. No other package keeps a collection of them.
//
// Guarantees: every node has a replica of the system group. A Query, Link, Level and Status
// describe any group, wherever its replicas are. A Query sees every entry that this node has seen,
// and returns ErrUnavailable if no replica answers. View never shows a replica that has left. A group
// in which this node is registered is fenced, or has at least the level feature.Floor.
//
// Not guaranteed: that every group of All has a replica. Use Locals for work on this node's data.
// A replica without a quorum answers too, so a result may lack the newest entries. Counters that
// are not replicated differ between replicas.
//
// Concurrency: Open, Connect and Attach are called once each, in that order, while the node starts.
// After that everything may be called from any goroutine.
package groups
