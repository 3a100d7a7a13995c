// Package link is the standby's side of replication. A standby is a second cluster that replays
// every committed entry of its primary, so that clients can resume there after a promotion.
//
// A Link reads each Raft group's log from the primary and forwards the entries to the standby's own
// group. A Conductor attaches the cluster to its primary, promotes it, carries out a switchover and
// fences the former primary. The subpackages are the primary's server and the wire protocol.
//
// Guarantees: a group receives the primary's log in order from its applied position, each entry
// checked against the rolling hash. After a mismatch it receives nothing, and its state gives the
// reason. The entries that are forwarded but not applied are bounded. Each step of a promotion or a
// switchover is an entry from which any node can continue. A switchover promotes only when every
// group has the primary's fence, and is cancelled only after the standby has recorded that it will
// not promote itself.
//
// Not guaranteed: that a forced promotion loses nothing. Entries after the recovery point may be
// missing, and the report gives that time.
//
// Concurrency: Link and Conductor are safe from any goroutine. Call the Run of each once.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package link
