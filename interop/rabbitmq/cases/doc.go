// Package cases turns bug reports against RabbitMQ, LavinMQ, Artemis and their clients into tests
// with raw frames. Each test's steps state the whole case.
//
// Guarantees: with INTEROP_AMQP_URL the tests run against another broker. differences_test.go lists
// the intended differences from RabbitMQ with both answers, and an obsolete entry fails.
//
// Not guaranteed: the parts of reports that interop/README.md lists as untested.
//
// Concurrency: the tests share one node, and use their own queues and exchanges.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package cases
