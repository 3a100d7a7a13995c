// Package groupstest runs the Raft groups and the session brokers of a cluster without the rest of
// a node, for the tests of packages that need only a groups.Set.
//
// Guarantees: the cluster runs in simulated time, on a simulated network and with its files in
// memory. Every node has a replica of the system group and of one data group. Every wait is
// bounded, and everything stops when the test ends.
//
// Not guaranteed: users, permissions, a second site, or groups without a local replica. The tests of
// package node cover those.
//
// Concurrency: functions that can fail the test must run on the test's goroutine. No other test of
// the process may run beside Run.
package groupstest
