// Package guards reproduces faults of release 0.2.0 against a running broker.
//
// Guarantees: the tests use only flags and routes that 0.2.0 has. With UNDERSTUDY_BINARY naming
// that release, each test fails by showing the original fault.
//
// Not guaranteed: other faults of the same class. The property tests next to the code search for
// those.
//
// Concurrency: the tests run in parallel, each with its own nodes.
//
// Not a supported API: the package contains only tests.
package guards
