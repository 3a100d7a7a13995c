// Package damage tells damage from other failures of a read, and lists a node's damaged files until their repair.
//
// Guarantees: a file is logged and counted once, however many readers find it. A nil Registry
// ignores all reports.
//
// Not guaranteed: the list does not survive a restart, after which the damage is found again.
//
// Concurrency: all methods are safe from any goroutine, and none waits.
package damage
