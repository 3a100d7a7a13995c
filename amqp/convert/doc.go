// Package convert translates messages between AMQP 0-9-1 properties and AMQP 1.0 sections, by
// RabbitMQ's rules.
//
// Guarantees: a message published over AMQP 1.0 reaches an AMQP 1.0 consumer byte for byte, except
// for the header and the annotations, which the broker writes. A value without an equivalent in the
// other protocol is omitted; it never causes a message to be refused or lost.
//
// Not guaranteed: that converting a message and converting it back yields the same bytes.
//
// Concurrency: pure functions.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package convert
