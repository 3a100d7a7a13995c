// Package tracing proves that a message's trace goes on whatever happens to the nodes that have it: with real nodes that are killed, restarted,
// promoted and upgraded, and the spans that they send.
//
// Guarantees: each case of the design is a test by its number. Those that need one node are beside the code, in cmd/internal/node and
// cmd/internal/tracing.
//
// Not guaranteed: anything about others' collectors. Tests with the tag interop have instrumented clients of other languages.
//
// Concurrency: tests run one by one.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package tracing
