// Package resume is a Go client for Understudy that survives lost connections, node failures and
// failovers. It uses github.com/rabbitmq/amqp091-go and a named session, so the application
// publishes and consumes without any reconnection code.
//
// A Session has one connection at a time, to one of several addresses. Each Publisher and Consumer
// has its own channel, whose number never changes. Use Do for other channel operations (declare,
// bind, delete).
//
// Guarantees: when a Receipt completes without an error, its message is in the broker exactly once.
// A Publisher's messages are enqueued in the order of its Publish calls. A delivery is not handed
// to the application again while it is being processed or after it was acknowledged, and its
// settlement reaches the broker. After a failover, the last confirmed publishes and settlements
// (Options.Replay) are repeated, in case they were not replicated. A Consumer that has already
// processed such a message does not get it again, if a Publisher of this package sent it. A Session
// that has seen a promoted standby never returns to the former primary.
//
// Not guaranteed: anything across a restart of the application, because the outbox is in memory, or
// across a session's expiry. An expired session starts afresh: its exclusive queues are gone until
// Options.Setup declares them again, and its deliveries are requeued. A consumer sees a requeued
// message again.
//
// Concurrency: all methods are safe from any goroutine. Options.Setup and Options.Events must not
// call the Session's methods.
package resume
