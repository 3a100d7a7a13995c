// Package expression evaluates AMQP filter expressions on the messages of a stream: property
// filters, and the SQL that RabbitMQ supports. That SQL differs from JMS selectors (core/selector)
// in its quotes, names, division and ordering of strings, and is not replicated state.
//
// Guarantees: an expression that is not understood completely is an error. The work per message is
// limited by the length of the expression and the message's properties; a LIKE that exceeds
// core/selector's limit is false and sets Message.GaveUp.
//
// Not guaranteed: exact arithmetic on integers beyond 2^62, which are treated as floating point.
//
// Concurrency: a Filter is safe for concurrent use; a Message belongs to one goroutine.
package expression
