// Package management parses the HTTP-like requests that RabbitMQ's AMQP 1.0 client libraries send
// to /management, to declare, inspect and delete queues, exchanges and bindings.
//
// A request becomes a Step: one command on a dedicated channel, and the interpretation of its
// reply. A request for a path under /api/ is only translated, for the admin API.
//
// Guarantees: the command passes the same permission and limit checks as any other. A refusal ends
// only the request, and states the cause.
//
// Not guaranteed: that a reported queue or binding still exists.
//
// Concurrency: pure functions, apart from the results of Look.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package management
