// Package loopback reserves loopback addresses for tests and the demo, whose nodes restart on the
// same ports.
//
// Guarantees: a reserved address is given to no other caller in any process with the same user and
// TMPDIR, even while nothing listens on it. The kernel does not use its port for outgoing
// connections.
//
// Not guaranteed: that unrelated programs leave the port alone.
//
// Concurrency: safe from any goroutine.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package loopback
