// Package spans is a small OpenTelemetry collector for the demo and for tests. It receives spans
// over OTLP, by HTTP or gRPC on one port, keeps them in memory and prints them as a tree.
//
// Guarantees: Spans includes every span that was answered with 200.
//
// Not guaranteed: a limit on memory.
//
// Concurrency: a Receiver is safe from any goroutine.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package spans
