// Command failover publishes and consumes numbered messages while nodes die, and reconnects in its
// own loop. Package programs explains its output. The argument is the number of messages.
//
// Guarantees: it prints a line when the broker refuses a message.
//
// Not guaranteed: that it ends; the caller kills it.
//
// Concurrency: one goroutine does all the work.
package main
