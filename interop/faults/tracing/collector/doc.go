// Command collector receives spans with the OpenTelemetry Collector's own OTLP receiver, over gRPC at its first argument and HTTP at its second, and
// passes what it has understood on to the URL that is its third. It is a module of its own: nobody else needs what the Collector does.
//
// Guarantees: what it has answered is passed on.
//
// Not guaranteed: an order.
//
// Concurrency: one process, one receiver.
package main
