// Package nodetest has helpers for tests that run complete nodes: their start and their logs,
// loopback settings, waits, clients of a node's ports, and simulated time.
//
// Guarantees: every wait is bounded by Timeout, and a failed wait names its condition. Everything
// that a helper opens is closed when the test ends. A test that fails prints the end of its nodes'
// logs, and the reasons for which they closed clients. UNDERSTUDY_TEST_LOG=debug adds the debug
// lines; they are always recorded, so asking for them does not change a run. Under Simulate, ports
// and the readings of memory and disk are the same in every run.
//
// Not guaranteed: anything about a node that the test did not start. The package does not import
// node, because the tests of node import it. Other tests start their nodes with package launch.
//
// Concurrency: functions that can fail the test must run on the test's goroutine. No other test of
// the process may run beside Simulate.
package nodetest
