// Package events publishes a node's reports to RabbitMQ's three built-in exchanges: events to
// amq.rabbitmq.event, log lines to amq.rabbitmq.log, and the firehose to amq.rabbitmq.trace.
//
// Guarantees: a report is published at most once in the cluster, and one node's reports to an
// exchange keep their order. Nothing is formatted or logged for an exchange without bindings. No
// caller waits for a publish. Pending reports take bounded memory, and those that are dropped are
// counted. Events contain no password, hash or credentials of a URI. A standby publishes nothing.
//
// Not guaranteed: that the pending reports of a node survive its crash, or an order between nodes.
//
// Concurrency: everything is safe from any goroutine, and on a nil *Hub where its comment says so.
// DESIGN.md has the reasons.
package events
