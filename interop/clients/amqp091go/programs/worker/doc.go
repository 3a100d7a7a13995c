// Command worker NAME SECONDS is an application that knows nothing of sessions.
// interop/faults/witness explains its output.
//
// Guarantees: it tries the addresses of AMQP_URLS in turn, and repeats an unconfirmed message.
//
// Not guaranteed: that it ends; the caller kills it.
//
// Concurrency: one program per name.
package main
