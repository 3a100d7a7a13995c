// Package largeimport imports a definitions file that is too large for one request, in parts.
//
// Guarantees: the cluster checks every part before it imports any. Errors have the file's line
// numbers. An import can be repeated.
//
// Not guaranteed: that the check finds a limit on a vhost's objects which only the parts together
// exceed. The import then stops at that part, and says so.
//
// Concurrency: one goroutine uses an Import.
package largeimport
