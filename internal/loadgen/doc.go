// Package loadgen publishes and consumes measured traffic over AMQP 0-9-1. It drives both
// `understudy bench` and the project's own benchmarks.
//
// Guarantees: every message is persistent, confirmed, consumed and acknowledged. A wrong order or
// body size, a nack or a lost connection fails the measurement. At a fixed rate, latency counts
// from the time at which a publish was due, so that a stall is not hidden.
//
// Not guaranteed: that the broker is the bottleneck. The client library often is.
//
// Concurrency: many producers and consumers may share one Meter.
package loadgen
