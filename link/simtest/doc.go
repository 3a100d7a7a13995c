// Package simtest runs two clusters, their clients and an auditor in one process, in simulated
// time. The followers, conductors and servers are the real ones, over in-memory connections that a
// random seed breaks or stalls. Raft is a model: each group is a list of committed entries, which
// each node sees with a delay, or not at all while it is partitioned or paused. replication/simtest
// simulates Raft itself. Replicas move at both sites, and the primary adds groups.
//
// Guarantees: after each run, the standby's groups are a prefix of the primary's. A switchover has
// lost nothing, and every group of the primary was fenced before the promotion. A forced promotion
// has lost only entries after the reported recovery point. A cancelled switchover leaves the
// primary serving and the standby replicating. The former primary is fenced once it is reachable.
// The faults and their times depend only on the random seed.
//
// Not guaranteed: the order of goroutines, unless the test runs with exact replay (make simulate).
//
// Concurrency: a World belongs to one testing/synctest bubble.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package simtest
