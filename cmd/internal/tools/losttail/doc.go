// Package losttail lists and recovers the messages that a former primary had not replicated before
// a failover. The cut of a Raft group is the last entry that the standby had applied at its
// promotion, and the tail is the former primary's log after the cuts. Recovered messages are
// published to a quarantine, which is a separate vhost on the new primary.
//
// Guarantees: the log is only read. A message counts as missing unless it is known to be consumed,
// duplicated or present on the new primary. A repeated Reinject adds no duplicates while the
// cluster keeps its session.
//
// Not guaranteed: that one node has the complete tail, or that the messages in it were confirmed.
//
// Concurrency: a Tail is for one goroutine. The node must be stopped.
package losttail
