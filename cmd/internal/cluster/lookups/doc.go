// Package lookups reads a vhost's state for the broker and its client connections: exchange types,
// queues, bindings, policies and a user's connections. The reads work on a node without a replica
// too.
//
// Guarantees: a node with a replica reads that replica. A node without one caches the results that
// every message needs, in bounded memory, until the group's leader sends a new summary of its
// state. That an exchange does not exist is never cached by ExchangeType. A read whose size clients
// control is made in portions, so that the group keeps applying.
//
// Not guaranteed: that a result is still true when it is used. Sampling follows a changed policy
// within a second.
//
// Concurrency: everything may be called from any goroutine, except from a group's apply goroutine
// or inside a view of its state.
package lookups
