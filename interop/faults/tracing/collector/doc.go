// Command collector receives spans with the OpenTelemetry Collector's OTLP receiver, over gRPC at
// its first argument and HTTP at its second, and forwards them to the URL in its third. It is a
// separate module, to keep the Collector's dependencies out of the broker's.
//
// Guarantees: every acknowledged span is forwarded.
//
// Not guaranteed: their order.
//
// Concurrency: one process, one receiver.
package main
