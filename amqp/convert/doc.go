// Package convert makes of a message what a client of the other protocol version is to see: properties of AMQP 0-9-1 of
// the sections of an AMQP 1.0 message, and sections of the properties. The rules are RabbitMQ's.
//
// Guarantees: what was published over AMQP 1.0 comes to a client of AMQP 1.0 with the octets that its sender wrote, but
// for header and annotations, which are the broker's to write. A value that has no twin is left out; no message is refused
// or lost for it.
//
// Not guaranteed: that a message which went from one version to the other and back is the same octets.
//
// Concurrency: pure functions.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package convert
