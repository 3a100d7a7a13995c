// Command closes opens and closes 1,000 connections to AMQP_URL, and prints how many of them
// reported an error or hung. Tests build it with several releases of amqp091-go.
//
// Guarantees: it ends.
//
// Not guaranteed: anything about closes that the broker begins.
//
// Concurrency: it has one connection at a time.
package main
