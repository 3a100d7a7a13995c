// Package complete decides whether a node's replicas count as copies of their groups. Every check,
// hook and status that counts replicas takes the answer from here.
//
// Guarantees: a replica does not count while it is not open, may lack acknowledged entries, waits for its
// snapshot, or lacks messages of a stream that another node may have.
//
// Not guaranteed: that a complete replica has applied the newest entries; readiness covers that.
//
// Concurrency: everything may be called from any goroutine.
package complete
