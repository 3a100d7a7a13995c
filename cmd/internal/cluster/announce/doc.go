// Package announce publishes the nodes' addresses and promotions to the clients that have bound a
// queue to amq.session, amq.failover or amq.qpid. A queue receives the current values when it is
// bound, and a group's leader publishes later changes.
//
// Guarantees: a standby announces no changes. Only the first fragment of a vhost announces them.
// ToQueue never blocks.
//
// Not guaranteed: that an announcement arrives once. A new leader repeats the current values, and
// an announcement that cannot be published is logged and dropped.
//
// Concurrency: one goroutine runs Task. ToQueue may be called from any goroutine.
package announce
