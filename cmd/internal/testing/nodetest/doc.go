// Package nodetest has helpers for tests that run complete nodes: loopback settings, waits,
// clients of a node's ports, and simulated time.
//
// Guarantees: every wait is bounded by Timeout, and a failed wait names its condition. Everything
// that a helper opens is closed when the test ends.
//
// Not guaranteed: anything about a node that the test did not start. The package knows only ports,
// and does not import node.
//
// Concurrency: functions that can fail the test must run on the test's goroutine. No other test of
// the process may run beside Simulate.
package nodetest
