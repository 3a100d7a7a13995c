// Package launch starts the nodes of tests outside package node. It joins nodetest and node, which
// cannot import each other.
//
// Guarantees: those of nodetest. A test that fails prints the logs of the nodes that it started.
//
// Not guaranteed: that a node is ready when it has started; see nodetest.Ready.
//
// Concurrency: Node must run on the test's goroutine.
package launch
