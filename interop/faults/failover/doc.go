// Package failover injects faults into three nodes under a plain and a mixed load, with half of the
// clients on AMQP 1.0, and runs the checker on the history.
//
// Each round has one fault. It counts only if the fault had a visible effect (a new leader, broken
// connections, a lagging node, slower confirms) and at least 1,000 messages were confirmed during
// or after it.
//
// With the build tag interop, the rounds also run on seven nodes and two proxies whose groups keep
// moving, with a standby and automatic failover: see growth.go.
//
// Guarantees: in a passing round no confirmed message was lost, duplicated, reordered or changed,
// each dead letter had a valid reason, transactions were atomic, every kind of outcome occurred,
// and all nodes ended in the same state. A failing round prints a command that replays its random
// choices, but not the timing.
//
// Not guaranteed: that a fault without a visible effect is harmless, or anything about disks that
// lose synced data.
//
// Concurrency: rounds run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package failover
