// Package localpair runs two sites of three nodes, a witness and a sidecar on this host, and causes faults in
// them. The command demo runs the nodes as processes, and package understudytest inside a test.
//
// Guarantees: the nodes listen on loopback. A fault that would leave no site to serve is refused. Close returns
// once all nodes have ended.
//
// Not guaranteed: that an overloaded host causes no failover of its own.
//
// Concurrency: a Pair is safe from any goroutine, and runs one action at a time. A Node is not.
package localpair
