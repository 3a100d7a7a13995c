// Package peer has the typed call from one node of a cluster to another. A groups.Query builds on
// it, and reads a Raft group's state wherever the replicas are.
//
// Guarantees: a call ends at its method's timeout, or earlier with its context. A node that does
// not know a method causes ErrUnknownMethod. A call to the calling node itself uses no network.
//
// Not guaranteed: delivery, or that a call which fails had no effect. Nodes trust each other, so
// the calling node must check the user's permissions.
//
// Concurrency: handlers are registered before Router.Connect. After Connect, calls are safe from
// any goroutine, and handlers run concurrently.
package peer
