// Package faulttest tests complete nodes in one process, under a power failure at any sync and with
// disks that fail, fill up or return corrupt data. The nodes start as in production, but with small
// segments and short ticks, and their clients attach sessions directly. It contains only tests.
//
// Guarantees: a simulated power failure keeps all synced bytes, and a share of the others that the
// case specifies. Confirms and synchronous replies are recorded before the failure and requests
// after it, so the recovered state is compared with exactly the states that are allowed. The disks
// of several nodes can fail at the same instant. The long scenarios (-run Lives -args -lives N) add
// changes of leader and membership, snapshots, log retention for a standby and log compaction; once
// all queues are deleted, the logs must be empty. A failing case prints the command that replays
// it, and the nodes' logs.
//
// Not guaranteed: that a run is repeatable. The seed fixes the clients' scripts and the share of
// failing syncs, but not the scheduling of goroutines. Disks and network are simulated in memory.
//
// Concurrency: a cluster, its clients and its disks belong to one test; a failure is injected on
// the goroutine that syncs.
package faulttest
