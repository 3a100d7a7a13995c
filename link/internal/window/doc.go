// Package window lets several readers read nearby ranges of bytes that can be produced only in
// order, such as a snapshot.
//
// Guarantees: bytes are produced only as far as a reader has asked, and only the newest are in
// memory. A request that its reader has abandoned is still worked on, so that a retry finds it done.
//
// Not guaranteed: access to bytes that have left the window. Those need a new Window.
//
// Concurrency: one goroutine calls Fill. The other methods are safe from any goroutine.
package window
