// Package occupancy makes a client wait while an exclusive queue or a client id may be held by a
// connection that is already lost.
//
// Declaring another connection's exclusive queue fails with 405, which many clients treat as final.
// If the holder is the same client's lost connection, the queue is free as soon as its node reports
// the loss or is declared down. So the declaration waits until that node confirms that the holder
// is still connected.
//
// Guarantees: a wait ends when the holder is gone, when its node confirms it, after ten seconds
// within one Raft term, or with its context. At most one request to each node is in flight.
//
// Not guaranteed: that the queue or the id is free after the wait. The state machine decides that.
//
// Concurrency: everything may be called from any goroutine.
package occupancy
