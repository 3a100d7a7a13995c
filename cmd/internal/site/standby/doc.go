// Package standby is a node's part in replication between two clusters. On a primary it serves the
// link port, holds confirms for the standby, and carries out drains and fences. On a standby it
// replicates, refuses or parks clients, and carries out promotions and switchovers. It also
// prepares data directories: from an initial snapshot, from a backup, or by a rewind.
//
// Guarantees: every step of a promotion or switchover is a log entry, so any node can continue
// where another stopped. A fence is accepted only if it fits this cluster's own log. A fenced
// cluster admits no client. A rewind leaves the former data in place.
//
// Not guaranteed: that a primary is fenced before a forced promotion serves clients. See
// link/DESIGN.md.
//
// Concurrency: New, Connect, Start and Close are called once each, in that order. Everything else
// may be called from any goroutine.
package standby
