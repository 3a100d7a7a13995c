// Package migrate moves a running RabbitMQ's work to this broker. Check reports what is in the way, and Follow moves the messages.
//
// Guarantees: Check asks by GET alone, so it changes nothing. What it finds in definitions is what their import refuses, for it is judged by the
// same code. Follow with Finish returns nil only after RabbitMQ has reported every queue of every vhost empty, and no client.
//
// Not guaranteed: that nothing else is in the way. A client that is not connected while Check looks is not seen.
//
// Concurrency: a Follow is run once, by one goroutine.
package migrate
