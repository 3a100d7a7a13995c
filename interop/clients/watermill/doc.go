// Package watermill runs the tests of the Go module watermill-amqp against the built broker.
//
// Guarantees: the module is a pinned release, with the version of amqp091-go that it requires.
// Every test of its short form must pass or skip itself.
//
// Not guaranteed: its stress tests, and those that restart the broker with Docker.
//
// Concurrency: the module's tests share one node.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package watermill
