// Package mover changes a cluster's members, and carries out the decisions of package placement: it
// moves replicas and leaders, drains nodes and adds groups.
//
// Guarantees: a move is recorded in the system group before its first step, and continues after any
// crash or is cancelled. No step costs a group its quorum. Without balancing, only the moves
// that an operator has asked for are made. A standby places groups on
// its own nodes. Every request can be repeated.
//
// Not guaranteed: that a move by hand lasts while balancing is on.
//
// Concurrency: Connect and Load are called before the Raft groups start. The other methods are safe
// from any goroutine except the one that applies the system group's entries.
package mover
