// Command session works in the session AMQP_SESSION across two failovers, using only a client
// property. Package programs explains its output. The argument selects who reconnects: "loop" for
// the application, "recovery" for the library.
//
// Guarantees: it prints a line when the broker closes a channel.
//
// Not guaranteed: that it ends; the caller kills it.
//
// Concurrency: one program per session.
package main
