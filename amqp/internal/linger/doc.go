// Package linger reports how much output a client's host lacks, and keeps a closed connection's socket open until it has all.
// Otherwise the client's next heartbeat would cause a reset, which discards the no-ack deliveries that are unsent, and often
// those that the client has not read yet.
//
// Guarantees: on Linux, a client that reads in time gets all that was written, and then the end of the stream.
//
// Not guaranteed: anything after the process has ended, or beyond the limits of time, sockets and discarded input.
//
// Concurrency: every function is safe from any goroutine.
package linger
