// Package bridges tests shovels, federation and `migrate follow` with RabbitMQ, and between
// clusters whose leaders are killed.
//
// Guarantees: a lost message fails the test, as do more duplicates than the prefetch explains.
//
// Not guaranteed: other versions of RabbitMQ.
//
// Concurrency: each test has its own nodes.
//
// Not a supported API: the exported names keep working, but they exist for Understudy's own use.
package bridges
