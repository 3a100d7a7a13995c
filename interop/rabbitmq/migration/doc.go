// Package migration tests trials and migrations with RabbitMQ 4.2.5 and Debian's RabbitMQ 3.
//
// Guarantees: the tests fail if a job is lost, stranded or duplicated while applications move in random
// orders, if a subscriber or a caller misses a message, or if a kill duplicates more than the prefetch. They
// also fail if a random system gets other messages than on RabbitMQ alone, unless the check has named the queue.
//
// Not guaranteed: anything about classic queues in a RabbitMQ cluster of several nodes.
//
// Concurrency: the tests run one at a time. Each version of RabbitMQ starts once, with a vhost for each test.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package migration
