// Package spans is a small collector of OpenTelemetry spans, for the demo and for tests: it takes them over OTLP, with HTTP or gRPC on one port, keeps them in memory and
// shows them as the tree that they are.
//
// Guarantees: what was answered with 200 is among the Spans.
//
// Not guaranteed: a bound on what it keeps.
//
// Concurrency: a Receiver is safe from any goroutine.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package spans
