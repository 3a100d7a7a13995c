// Package tracing checks that a message's trace stays complete while real nodes are killed,
// restarted, promoted and upgraded.
//
// Guarantees: the spans come from real nodes, and pass through a real OTLP receiver. The tests that
// need only one node are in cmd/internal/node and cmd/internal/monitor/tracing.
//
// Not guaranteed: other collectors. Instrumented clients in other languages run only with the tag
// interop.
//
// Concurrency: tests run one after the other.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package tracing
