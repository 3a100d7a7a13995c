// Package amqpclient publishes, fetches and consumes messages over AMQP 0-9-1 for the command-line
// tools.
//
// Guarantees: Publish succeeds only if the message was routed and confirmed. A message is
// acknowledged only after its handler has succeeded.
//
// Not guaranteed: reconnection. A lost connection is an error.
//
// Concurrency: one call at a time on each channel.
package amqpclient
