// Package migrationtest has the tests of migrations that need nodes. A second node stands in for RabbitMQ.
//
// Guarantees: none; the package has only tests.
//
// Not guaranteed: anything about RabbitMQ itself, which interop/rabbitmq/migration tests.
//
// Concurrency: the tests run one at a time, in simulated time.
package migrationtest
