// Package amqp091go tests the broker with the Go client library: the library's own integration
// tests, RabbitMQ's tutorials, and behaviour that applications rely on.
//
// Guarantees: each test runs against the built broker over real sockets. All of the library's tests
// must pass.
//
// Not guaranteed: how other libraries react to the same replies.
//
// Concurrency: the tests of a file may share a node, and use their own queue names.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package amqp091go
