// Package remotegate extends synchronous replication (package gate) to the groups of which a node
// has no replica.
//
// Guarantees: AwaitStandby returns nil only when a replica's gate has released every entry that was
// committed before the call. While PinHeld runs, the replicas keep the bodies of the deliveries
// that this node withholds.
//
// Not guaranteed: that AwaitStandby ends before its context does, or that a body stays pinned while
// no replica is reachable.
//
// Concurrency: one goroutine runs PinHeld. AwaitStandby may be called from any goroutine.
package remotegate
