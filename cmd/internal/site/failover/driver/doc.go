// Package driver runs the rules of package failover on a node: it reads the Raft groups and the
// witness, exchanges notes with the other site and with the node's leader, and carries out each
// action.
//
// Guarantees: until failover is enabled, a Driver reads the witness once at its start. It proposes
// nothing and refuses no client, unless the cluster is new, restored or recovered, and another site
// may be active. Only the leader of the system group writes the record, apart from an operator's
// commands and claims. A write is sent only after a read has returned the record that it replaces.
// No method waits for a Raft group that is stuck, except until its context ends.
//
// Not guaranteed: that the lease ends on time on a host that was suspended, whose monotonic clock
// stands still. Vhosts in mode sync do not depend on the lease.
//
// Concurrency: Connect and Open are called once, before the Tasks start, and Close after they have
// stopped. Everything else is safe from any goroutine.
package driver
