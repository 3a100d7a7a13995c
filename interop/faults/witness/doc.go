// Package witness tests automatic failover with real nodes and real stores. link/DESIGN.md has the
// rules.
//
// Guarantees: without -long, one pair of single nodes fails over on loopback, with Debian's etcd.
// With -long, each site has three nodes in a network namespace of its own, 20 ms from the other,
// and partitions drop IP packets, also between the members of an etcd of three.
// Consul and MinIO come from conda-forge. Every server listens on a loopback address and
// ends with its test.
//
// Not guaranteed: time bounds, which cmd/internal/testing/simulation checks along with the other
// faults.
// -long needs root and /dev/net/tun.
//
// Concurrency: the tests run one at a time.
//
// Not a supported API: the package has only tests.
package witness
