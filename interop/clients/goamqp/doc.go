// Package goamqp holds the black-box tests with Azure's Go client library for AMQP 1.0, and with
// RabbitMQ's, which is built on it.
//
// Guarantees: each test runs against the built broker over real sockets.
//
// Not guaranteed: what other client libraries do with the same answers.
//
// Concurrency: each test has a node of its own.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package goamqp
