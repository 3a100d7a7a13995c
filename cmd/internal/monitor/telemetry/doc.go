// Package telemetry provides a node's logger and its Prometheus metrics.
//
// Guarantees: each Metrics has its own registry, and never uses the library's global one. A metric
// with a RabbitMQ name has RabbitMQ's meaning; if there is no true value for it, it is absent, not
// zero. A scrape reads counters and the groups' status; it never waits for a disk or another node.
//
// Not guaranteed: that the values of one scrape are a consistent snapshot.
//
// Concurrency: everything may be called from any goroutine.
package telemetry
