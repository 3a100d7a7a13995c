// Package tracing exports OpenTelemetry spans for the publish, commit, deliveries and settlements
// of a message, in the trace that its publisher started.
//
// The publisher's node decides once whether a message is traced (Tracer.Begin). The state machine
// stores the trace context with the message (core/trace.go) and reports each step. Span ids are
// computed from the trace and the step, so any node can name a parent or an earlier attempt without
// storing spans.
//
// Guarantees: messages never wait for spans. Spans that cannot be sent in time are dropped and
// counted (Counts). Spans contain no bodies, user names or headers, except the message id.
//
// Not guaranteed: that a span arrives. A node that crashes loses about one second of spans.
//
// Concurrency: safe for concurrent use. The methods of a nil *Tracer do nothing, except Begin. No
// other package imports OpenTelemetry.
package tracing
