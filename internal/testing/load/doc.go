// Package load runs producers with a window of unconfirmed publishes and consumers with manual
// acknowledgements, and records their history. They use amqp091-go and go-amqp, and reconnect to
// any node.
//
// Guarantees: each message is published once, so every duplicate is the broker's. An
// acknowledgement counts as committed only after a later synchronous reply on its channel.
//
// Not guaranteed: a steady rate while nodes are down.
//
// Concurrency: call a Load's methods from one goroutine; any goroutine may read its counters.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package load
