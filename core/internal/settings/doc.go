// Package settings interprets the arguments of queues, exchanges and consumers. It names them, checks their
// values, compares those of a repeated declare, and parses those of a queue into a Queue.
//
// Guarantees: a result depends only on the parameters, among them the feature level wherever a rule has
// changed. A refusal has RabbitMQ's text where RabbitMQ has one, and "" means that there is none.
//
// Not guaranteed: that unknown arguments are refused, or that policies are applied (see package policies).
//
// Concurrency: the package has no state. Queues share equal values of Queue, so never change one that is in use.
package settings
