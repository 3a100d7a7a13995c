// Package soak looks for leaks in real processes: a protected pair of three nodes each, with TLS on
// every connection of the nodes and clients, encryption at rest and backups. Clients of all
// protocols keep a steady rate, and each round has one fault. Clients without reconnect code run behind
// sidecars, and a large backlog waits through all faults.
//
// A restart hides a leak, so the first node of each site is never stopped. A rejoin replaces a
// node's data and state inside its process, so the run has two phases, which are evaluated
// separately. The first has only faults that leave the sites' roles alone. In the second, each round
// moves the service to the other site and back.
//
// Guarantees: no confirmed message is lost or changed, no node exits or recovers from a panic, the
// sites end in the same state, and the backups can be restored. After the first quarter of a phase,
// the memory, goroutines and open files of the two lasting processes are level. So are the files
// of all nodes, apart from the message history, which must keep its limit. A round lasts for a
// number of messages, so a slow host takes longer and reaches the same verdict.
//
// Not guaranteed: that a leak below the allowances of figures_test.go is found, as most are in a run
// of minutes. Duplicates and order are checked only behind the sidecars, and the nodes of one site are
// never cut from each other; ../failover covers both. The witness has no TLS.
//
// Concurrency: one test, which needs the build tag interop and may share the host.
//
// Not a supported API: this package has only tests.
package soak
