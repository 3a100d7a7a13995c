// Package amqpclient publishes, fetches and consumes messages over AMQP 0-9-1 for the command-line
// tools.
//
// Guarantees: Publish succeeds only if the message was routed and confirmed. A message is
// acknowledged only after its handler has succeeded. A publisher gives up if the broker accepts no
// data, or does not confirm, for ConfirmTimeout.
//
// Not guaranteed: reconnection. A lost connection is an error. Other requests have no timeout, so
// that they outlast a failover behind a sidecar.
//
// Concurrency: one call at a time on each channel.
package amqpclient
