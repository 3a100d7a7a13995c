// Package drill proves that a standby can take over, without promoting it. One node copies its
// state to a scratch directory, and a child process (package rehearsal) promotes and uses the copy.
//
// Guarantees: a drill proposes no entry, and replication continues. It stops before it would raise
// the disk alarm. The copy is removed afterwards, or at the node's next start. A drill passes only
// if the child has reported every one of its checks. The report is on disk and its SHA-256 in the
// audit log before the drill counts as finished.
//
// Not guaranteed: that an outage is detected, that clients find the standby, or that the standby's
// other nodes are undamaged. The report says so.
//
// Concurrency: a Service is safe from any goroutine. A node runs one drill at a time.
package drill
