// Package listener takes connections at a node's ports, whatever protocol they are for.
//
// Guarantees: Accept ends when its listener is closed, and for nothing else: it tries again, and the log says why. With as
// many connections open as there may be, a new one is closed at once, and the log says which limit to raise.
//
// Not guaranteed: that a connection that is closed hears a reason.
//
// Concurrency: one goroutine calls Accept; Close may be called from any.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package listener
