// Command example sends itself a message every second, through a sidecar in its own process. Its arguments are
// the URLs of nodes, by default amqp://localhost. Restart a node while it runs, and it only pauses.
//
// Guarantees: it prints each number once, and in order.
//
// Not guaranteed: a login on another host, because it logs in as guest.
//
// Concurrency: each run has its own exclusive queue.
package main
